import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import type { NodeUsage } from '@millrace/protocol/admin/node-usage';
import type { ReassignmentList } from '@millrace/protocol/admin/reassignment';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { commandsAt } from '../../support/cli/command.js';
import type { ProcessCluster } from '../../support/cluster-process.mjs';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { recordsPerPartition, startLopsidedCluster } from '../../support/lopsided-cluster.js';
import { killAll } from '../../support/node-process.mjs';

removeDirectoriesAfterwards();
afterAll(killAll);

let cluster: ProcessCluster;
const patience = { timeout: 60_000 };
/** At this rate a move takes half an hour. */
const slowly = ['--execute', '--throttle', '1KiB', '--moves-per-node', '1'];

beforeAll(async () => {
  cluster = await startLopsidedCluster();
}, 120_000);

const rebalance = (...options: readonly string[]) =>
  commandsAt(cluster.node(2).gateway).run(['cluster', 'rebalance', ...options]);
const get = async <T>(path: string) => (await (await fetch(`${cluster.node(2).url}/api/v1/cluster/${path}`)).json()) as T;
const lags = async () => (await get<{ nodes: NodeUsage[] }>('usage')).nodes.map(({ replicationLag }) => replicationLag);

test('a throttled move shows as lag on its new node, and --stop makes --execute fail with the moves that remain', async () => {
  const plan = JSON.parse((await rebalance('--json')).stdout);
  expect(plan).toMatchObject({
    copiesCount: 4,
    excluded: [],
    nodes: [{}, {}, { before: { replicas: 0 }, after: { replicas: 4 } }],
  });
  await expect.poll(lags, patience).toEqual([0, 0, 0]);

  const execution = rebalance(...slowly, '--json');
  await expect.poll(async () => (await lags())[2], patience).toBeGreaterThan(0);
  const [first, second, third] = await lags();
  expect([first, second]).toEqual([0, 0]);
  expect(third).toBeLessThanOrEqual(recordsPerPartition);
  expect((await rebalance()).stdout).toContain('a rebalance is running');

  expect(await rebalance('--stop', '--json')).toMatchObject({ status: 0, stdout: '{"isRunning":false}\n' });
  const { status, stdout, stderr } = await execution;
  expect([status, stderr]).toEqual([1, expect.stringContaining('but a new plan has')]);
  expect(JSON.parse(stdout).remainingCount).toBeGreaterThanOrEqual(3);
  expect((await get<ReassignmentList>('reassignments')).count).toBe(1);
  expect((await rebalance('--stop')).stdout).toContain('no further moves will start');
}, 240_000);

test('on a terminal --execute shows a progress bar, and a second command raises the limits of the running moves', async () => {
  const main = fileURLToPath(new URL('../../../dist/cli/main.js', import.meta.url));
  const line = `"${process.execPath}" "${main}" cluster rebalance ${slowly.join(' ')} --bootstrap ${cluster.node(1).gateway}`;
  // util-linux's script runs the command on a pseudo-terminal.
  const child = spawn('script', ['-qec', line, '/dev/null']);
  onTestFinished(() => void child.kill());
  const closed = once(child, 'close');
  let shown = '';
  child.stdout.on('data', (chunk) => {
    shown += chunk;
  });
  await expect.poll(async () => (await get<{ progress?: object }>('rebalance')).progress, patience).toBeDefined();
  // The move that the previous test has left holds up the others. Without its throttle it ends, and the next one starts.
  const body = JSON.stringify({ throttle: 0 });
  const headers = { 'content-type': 'application/json' };
  await fetch(`${cluster.node(2).url}/api/v1/cluster/reassignments/throttle`, { method: 'PUT', headers, body });
  await expect.poll(() => shown, patience).toMatch(/\[#+ +\] \d+ %, \d moves?, .* left/);

  expect(await rebalance('--execute', '--throttle', '0')).toMatchObject({ status: 0 });
  expect(await closed).toEqual([0, null]);
  expect(shown).toContain('\r\u001b[Krebalanced in ');
  await expect.poll(lags, patience).toEqual([0, 0, 0]);
}, 240_000);
