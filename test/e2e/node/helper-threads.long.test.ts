import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { connect } from '@millrace/client';
import { afterEach, expect, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll, startNode } from '../../support/node-process.mjs';

// Counts the I/O threads of a real node, which belong to its drives and not to its shards.

removeDirectoriesAfterwards();
afterEach(killAll);

const [shards, partitions] = [8, 32];

/** The cores that a thread may run on, given its status file. */
const coresIn = (status: string) => /^Cpus_allowed_list:\s*(\S+)$/m.exec(status)?.[1];

/** The status file of each I/O thread. */
async function ioThreadsOf(pid: number): Promise<readonly string[]> {
  // A thread may end at any time.
  const statusOf = (task: string) => readFile(`/proc/${pid}/task/${task}/status`, 'utf8').catch(() => '');
  const statuses = await Promise.all((await readdir(`/proc/${pid}/task`)).map(statusOf));
  return statuses.filter((status) => /^Name:\s*(commit|io)$/m.test(status));
}

test.each([
  { io: 'auto', drives: ['a'] },
  { io: 'fallback', drives: ['a', 'b'] },
])(
  'with $io I/O on the drives $drives, unpinned threads start under load and end when idle',
  { timeout: 120_000 },
  async ({ io, drives }) => {
    const root = await newDirectory();
    const options = ['--shards', String(shards), '--memory', '2GiB', '--journal', '4MiB', '--cores', '0', '--io', io];
    const { pid, url } = await startNode(drives.map((drive) => join(root, drive)).join(','), options);
    const client = await connect(url);
    await client.admin.createTopic('synced', { partitions, configs: { durability: 'fsync' } });
    const producer = client.producer({ lingerMs: 0 });
    const sendToAll = () =>
      Promise.all(
        Array.from({ length: partitions }, (_, partition) => producer.send({ topic: 'synced', partition, value: 'v' })),
      );
    for (let round = 0; round < 50; round++) await sendToAll();

    // Each drive keeps two threads for its shards, and up to two for its metadata.
    const idleMax = 4 * drives.length;
    expect((await ioThreadsOf(pid)).length).toBeGreaterThan(idleMax);
    const allCores = coresIn(await readFile(`/proc/${pid}/status`, 'utf8'));
    await expect.poll(async () => new Set((await ioThreadsOf(pid)).map(coresIn))).toEqual(new Set([allCores]));
    await expect.poll(async () => (await ioThreadsOf(pid)).length, { timeout: 60_000 }).toBeLessThanOrEqual(idleMax);
    await sendToAll();
    await client.close();
  },
);
