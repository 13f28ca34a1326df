import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll, startNode } from '../../support/node-process.mjs';

// Checks that a hardware profile file determines the node's threads.

removeDirectoriesAfterwards();
afterEach(killAll);

/** The cores that each thread of a process may run on. */
function coresOfThreads(pid: number): readonly string[] {
  const tasks = readdirSync(`/proc/${pid}/task`).map((task) => readFileSync(`/proc/${pid}/task/${task}/status`, 'utf8'));
  return tasks.map((status) => /^Cpus_allowed_list:\s*(\S+)$/m.exec(status)?.[1] ?? '');
}

const shardsIn = (data: string) => readdirSync(join(data, 'journal')).length;

test('a node applies the hardware profile of its data directory, and a command-line option overrides it', async () => {
  const data = join(await newDirectory(), 'data');
  const settings = { shards: 2, cores: '0', journal: '1MiB', 'socket.send.buffer.bytes': '64KiB' };
  const profile = { name: 'p', about: '', isVerified: false, settings, measured: { memorySize: 2 ** 50 } };
  writeFileSync(`${data}.hardware-profile.json`, JSON.stringify(profile));
  const tuned = await startNode(data, [], { choosesShards: true });
  expect(coresOfThreads(tuned.pid).filter((cores) => cores === '0')).toHaveLength(2);
  expect(shardsIn(data)).toBe(2);
  expect(tuned.log[0]).toMatch(/data.hardware-profile.json was measured on a different machine \(.* 1.0 PiB of memory then, /);
  expect(await tuned.kill('SIGTERM')).toBe(0);

  const overridden = await startNode(data, ['--shards', '1']);
  expect(coresOfThreads(overridden.pid).filter((cores) => cores === '0')).toHaveLength(1);
  expect(await overridden.kill('SIGTERM')).toBe(0);
});
