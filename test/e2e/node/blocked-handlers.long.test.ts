// Handlers that block the event loop, with session timeouts of 4 s.

import { type Client, connect } from '@millrace/client';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll, startNode } from '../../support/node-process.mjs';

let client: Client;

removeDirectoriesAfterwards();
beforeAll(async () => {
  client = await connect((await startNode(await newDirectory())).gateway);
});
afterAll(async () => {
  await client.destroy();
  await killAll();
});

/**
 * Has one member handle `count` records. Returns the offsets that it handled, its errors, and whether it stayed the same member.
 */
async function handleAll(kind: string, count: number, blockMs: number) {
  const [name, offsets, errors] = [`${kind}-${blockMs}`, [] as number[], [] as unknown[]];
  const eachMessage = ({ offset }: { readonly offset: number }) => {
    offsets.push(offset);
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, blockMs);
  };
  await client.admin.createTopic(name);
  const options = { group: name, onError: (error: unknown) => errors.push(error) };
  const member =
    kind === 'server'
      ? client.serve({ topic: name, ...options }, eachMessage)
      : kind === 'queue'
        ? client.queue({ topics: [name], ...options })
        : client.consumer({ topics: [name], sessionTimeoutMs: 4_000, autoCommitIntervalMs: 100, ...options });
  const running = 'run' in member && member.run({ concurrency: count, eachMessage });
  await member.ready();
  const describe = () => client.admin.describeGroup(name);
  const before = (await describe()).members[0]?.memberId;
  const [producer, record] = [client.producer(), { topic: name, value: '' }];
  await Promise.all(Array.from({ length: count }, () => (kind === 'server' ? client.request(record) : producer.send(record))));
  await expect.poll(async () => (await describe()).partitions[0]?.lag, { timeout: 40_000 }).toBe(0);
  const hasStayed = (await describe()).members[0]?.memberId === before;
  await Promise.all([member.close(), running]);
  return { offsets: offsets.sort(), errors, hasStayed };
}

test.each(['server', 'queue', 'consumer'])(
  'a %s stays in its group while its handlers block for 2 s each',
  { timeout: 60_000 },
  async (kind) => {
    expect(await handleAll(kind, 4, 2_000)).toEqual({ offsets: [0, 1, 2, 3], errors: [], hasStayed: true });
  },
);

test.each(['server', 'queue'])(
  'a lone %s that blocks for 6 s is removed, but repeats nothing',
  { timeout: 60_000 },
  async (kind) => {
    expect(await handleAll(kind, 1, 6_000)).toMatchObject({ offsets: [0], hasStayed: false });
  },
);
