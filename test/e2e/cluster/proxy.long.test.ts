import { afterEach, expect, test } from 'vitest';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { freeze } from '../../support/freeze.js';
import { killAll } from '../../support/node-process.mjs';
import { ProxiedLoad, poll, startCluster } from './proxied-load.js';

removeDirectoriesAfterwards();
afterEach(killAll);

test('clients of the other nodes see no gap, repeat or error when a leader freezes and later continues', async () => {
  const cluster = await startCluster();
  const load = await ProxiedLoad.start(cluster, 'load');
  await load.untilProgress();
  expect((await load.describe()).map(({ leaderId }) => leaderId)).toContain(3);
  await freeze(cluster.node(3).pid);
  await load.untilProgress();
  process.kill(cluster.node(3).pid, 'SIGCONT');
  await poll(async () => (await load.describe()).every(({ inSyncReplicas }) => inSyncReplicas.length === 3)).toBe(true);
  await load.clients[0]?.admin.electLeaders();
  await load.untilProgress();
  await load.stopAndCheck();
}, 120_000);

test('clients of the other nodes see no gap, repeat or error when a leader is killed, returns and is stopped', async () => {
  const cluster = await startCluster();
  const load = await ProxiedLoad.start(cluster, 'load');
  const leaders = async () => (await load.describe()).map(({ leaderId }) => leaderId);
  await load.untilProgress();
  expect(await leaders()).toContain(3);
  await cluster.node(3).kill('SIGKILL');
  await load.untilProgress();
  await cluster.start(3);
  await poll(async () => (await load.describe()).every(({ inSyncReplicas }) => inSyncReplicas.length === 3)).toBe(true);
  await load.clients[0]?.admin.electLeaders();
  await load.untilProgress();
  expect(await leaders()).toContain(3);
  expect(await cluster.node(3).kill('SIGTERM')).toBe(0);
  await load.untilProgress();
  await load.stopAndCheck();
}, 120_000);
