// The application of large-state.long.test.ts. Its argument is the options, as JSON. It prints its status as JSON lines.

import { readFileSync } from 'node:fs';
import { serdes, start, Topology } from '@millrace/streams';

// Each value is the size of a text to store for its key. The output is the key's count, or -1 if the stored text was wrong.
const topology = new Topology();
topology
  .stream('sizes', { key: serdes.string, value: serdes.long })
  .groupByKey()
  .aggregate(
    () => ({ count: 0, text: '' }),
    (stored, size, key) => {
      const text = key.padEnd(size, key);
      return { count: stored.count === 0 || stored.text === text ? stored.count + 1 : -1, text };
    },
  )
  .toStream()
  .mapValues((stored) => stored?.count)
  .to('counts');

const application = await start(topology, JSON.parse(process.argv[2] ?? ''));
setInterval(() => {
  // This leaves out the mapped pages of LMDB's file, which the kernel can reclaim.
  const anonymousKib = Number(/RssAnon:\s*(\d+)/.exec(readFileSync('/proc/self/status', 'utf8'))?.[1]);
  console.log(JSON.stringify({ ...application.status(), anonymousKib }));
}, 100);
