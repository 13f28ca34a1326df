// Searches JSON records in six partitions for a rare word, compared with `kcat | grep -i` on the same node.
// ```
// node dist/bench/scenarios/search.js --directory DIR --case 54000 [--quick]
// ```

import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { connect } from '@millrace/client';
import { adminClient } from '@millrace/client/admin';
import { meter } from '../harness/meters/processes.js';
import { type ResourceUsage, usageNumbers } from '../harness/meters/usage.js';
import { startMillrace } from '../harness/node.js';
import { parseScenarioContext, printMeasurement, runCountOf } from '../harness/scenario.js';
import { expectLineCount, millrace, timed } from '../harness/shell.js';
import { interleave, perRun, ratiosPerRun } from '../harness/statistics.js';
import { isAvailable } from '../peers/outcome.js';
import { toolVersion } from '../peers/tool.js';

const context = parseScenarioContext();
const count = Number(context.case);
const matchInterval = 5000;
const matchesCount = Math.ceil(count / matchInterval);
const topic = 'orders';

/** A key and about 200 bytes of JSON. Half of the records have an escape or a character outside ASCII. */
function lineOf(index: number): string {
  const name = index % matchInterval === 0 ? 'Müller' : ['Smith', 'Garc\\u00eda', 'Sørensen', 'Tanaka'][index % 4];
  const customer = `{"name":"${name}","email":"user${index % 9973}@example.com"}`;
  const lines = `[{"sku":"SKU-${index % 811}","quantity":2,"price":19.99}]`;
  return `order-${index}|{"id":${index},"shop":${index % 5000},"customer":${customer},"state":"paid","lines":${lines},"note":"leave it at the front door"}\n`;
}

/** Asks for pages as the console does. */
async function searchBackward(address: string): Promise<ResourceUsage['client']> {
  const usage = meter(process.pid);
  let cursor: string | undefined;
  let foundCount = 0;
  do {
    const page = await adminClient(address).searchRecords({ topic, query: 'müller', cursor, direction: 'backward', limit: 1000 });
    foundCount += page.records.length;
    cursor = page.cursor;
  } while (cursor !== undefined);
  assert.equal(foundCount, matchesCount);
  return usage();
}

async function measure(version: string): Promise<void> {
  const node = await startMillrace(join(context.directory, 'data'));
  const client = await connect(node.address);
  await client.admin.createTopic(topic, { partitions: 6 });
  await client.close();
  const input = join(context.directory, 'input');
  await writeFile(input, Array.from({ length: count }, (_, index) => lineOf(index)).join(''));
  const kcat = `kcat -q -b ${node.kafka} -t ${topic}`;
  await timed(`${kcat} -P -K '|' -X batch.size=16384 < "${input}"`);

  const variant = (name: string, run: () => Promise<ResourceUsage['client']>) => ({ name, run, runs: [] as ResourceUsage[] });
  const shell = (name: string, command: string) => variant(name, () => expectLineCount(command, matchesCount));
  const ours = shell('ours', `${millrace} consume ${topic} --search müller --bootstrap ${node.address}`);
  const grep = shell('grep', `${kcat} -C -e | grep -i müller`);
  const variants = [
    variant('console', () => searchBackward(node.address)),
    ours,
    grep,
    // By default, kcat pauses when its queue is full, and waits for an empty fetch at the end.
    shell(
      'tuned',
      `${kcat} -C -c ${count} -X queued.min.messages=10000000 -X queued.max.messages.kbytes=1000000 -X fetch.wait.max.ms=5 | grep -i müller`,
    ),
  ];
  // There is no warm-up, because a user's search usually has to start the node's worker too.
  await interleave(variants, runCountOf(context), async ({ run, runs }) => {
    const server = meter(node.pid);
    runs.push({ client: await run(), server: server() });
  });
  const wallMs = (run: ResourceUsage) => 1000 * run.client.wallSeconds;
  const cpuMs = (run: ResourceUsage) => 1000 * (run.client.cpuSeconds + run.server.cpuSeconds);
  const numbers = variants.map(({ name, runs }) => ({
    [`${name}_ms`]: perRun(runs, wallMs),
    [`${name}_cpu_ms`]: perRun(runs, cpuMs),
    ...usageNumbers(name, runs, 'million', () => count / 1e6),
  }));
  printMeasurement('search', context.case, {
    runs: ours.runs.length,
    versions: `kcat ${version}`,
    ...Object.assign({}, ...numbers),
    rate_ratio: ratiosPerRun(grep.runs, ours.runs, wallMs),
    cpu_ratio: ratiosPerRun(ours.runs, grep.runs, cpuMs),
  });
  await node.end();
}

const installed = toolVersion('kcat', '-V');
if (isAvailable(installed)) await measure(installed.value);
else printMeasurement('search', context.case, { unavailable: installed.unavailable });
