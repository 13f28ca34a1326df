// One instance of the application that kill.long.test.ts kills. Its argument is the options, as JSON. It prints its events and
// its status as JSON lines, and answers each line of standard input with the contents of the store `totals`.

import { createInterface } from 'node:readline';
import { setTimeout } from 'node:timers/promises';
import { serdes, start, Topology, tumbling } from '@millrace/streams';

const print = (/** @type {object} */ line) => console.log(JSON.stringify(line));
/** @type {import('@millrace/streams').Serde<{ id: number, page: string, amount: number }>} */
const value = serdes.json();

const topology = new Topology();
const events = topology.stream('events', { value });
events.mapAsync(({ id }) => setTimeout(id % 5, id), { concurrency: 256 }).to('copies');
const byPage = events.groupBy(({ page }) => page);
byPage
  .aggregate(
    () => ({ count: 0, sum: 0 }),
    ({ count, sum }, { amount }) => ({ count: count + 1, sum: sum + amount }),
    { name: 'totals' },
  )
  .to('totals');
byPage
  .windowedBy(tumbling({ sizeMs: 1000, graceMs: 1e9 }))
  .count({ name: 'windows' })
  .coalesce()
  .to('windows');

const application = await start(topology, { ...JSON.parse(process.argv[2] ?? ''), onEvent: print });
setInterval(() => print({ status: application.status() }), 200);
for await (const _ of createInterface({ input: process.stdin }))
  print({ rows: await application.query('totals', {}, { timeoutMs: 60_000 }) });
process.exit();
