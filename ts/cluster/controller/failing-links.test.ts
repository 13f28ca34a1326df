import { expect, test } from 'vitest';
import { TestCluster } from '../commands/cluster.fixture.js';
import { restoreLeaders } from '../commands/elect-leaders.js';
import { setFailingLinks } from '../commands/node-state.js';
import { emptyImage } from '../metadata/image.js';
import { reduce } from '../metadata/reducer.js';
import { snapshotRecords } from '../metadata/snapshot.js';
import { LinkHistory } from './link-history.js';
import { betterController } from './link-monitor.js';

const linksTo = (...others: number[]) => others.map((to) => ({ to, dropsLargePackets: false }));
const cut = (cluster: TestCluster, from: number, ...others: number[]) =>
  cluster.commit(setFailingLinks(cluster.image, new Map([[from, linksTo(...others)]])));
const leadersOf = (cluster: TestCluster) => cluster.partitions('t').map(({ leader }) => leader);

function clusterWith(nodesCount: number, ...assignments: number[][]): TestCluster {
  const cluster = new TestCluster(nodesCount);
  cluster.create('t', { assignments });
  return cluster;
}

test('leaders leave both ends of a lone link, stay away across a restart and a snapshot, and return after the repair', () => {
  const cluster = clusterWith(3, [1, 2, 3], [2, 3, 1], [3, 1, 2]);
  cut(cluster, 2, 3);
  expect(cluster.partitions('t').map(({ isr }) => isr.length)).toEqual([3, 3, 3]);
  cluster.startAfterCleanStop(2);
  cluster.setIsr('t', [1, 2, 3], 1);
  cluster.commit(restoreLeaders(cluster.image));
  expect(leadersOf(cluster)).toEqual([1, 1, 1]);
  expect(reduce(emptyImage, snapshotRecords(cluster.image))).toMatchObject({ value: { after: { nodes: cluster.image.nodes } } });
  expect(cut(cluster, 2)).toBe(true);
  cluster.commit(restoreLeaders(cluster.image));
  expect(leadersOf(cluster)).toEqual([1, 2, 3]);
});

test('a node that accuses the others takes no leader from them, and loses its own to the followers that it has expelled', () => {
  const cluster = clusterWith(5, [2, 3, 4], [3, 2, 1], [4, 1, 5]);
  cluster.setIsr('t', [2]);
  cut(cluster, 2, 3, 4, 5);
  expect(leadersOf(cluster)).toEqual([expect.toBeOneOf([3, 4]), 3, 4]);
  expect(cluster.partitions('t')[0]).toMatchObject({ isr: [leadersOf(cluster)[0]], uncleanEpoch: -1 });
});

test('a replica that may lack committed records is not elected, however good its links are', () => {
  const cluster = clusterWith(3, [3, 2, 1]);
  cluster.setIsr('t', [3, 2]);
  cut(cluster, 2, 3);
  expect(leadersOf(cluster)).toEqual([2]);
  cluster.setIsr('t', [2, 1]);
  expect(leadersOf(cluster)).toEqual([1]);
});

/** In a round marked x, node 2 does not reach node 3. Returns an x for each round after which that link counts as failing. */
function verdicts(rounds: string, isRunning = true): string {
  const history = new LinkHistory([]);
  const reportOf = (reaches: boolean) => ({ reached: reaches ? [3] : [], failing: reaches ? [] : linksTo(3) });
  const add = (round: string) => history.addRound(new Map().set(1, reportOf(isRunning)).set(2, reportOf(round !== 'x')));
  return Array.from(rounds, (round) => (add(round).has(2) ? 'x' : '.')).join('');
}

test('a short outage or a dead node is no failing link, a flapping link stays failed, and a relapse doubles the wait', () => {
  expect(verdicts('xx........xx')).not.toContain('x');
  expect(verdicts('xxxxxx', false)).not.toContain('x');
  expect(verdicts('xx..'.repeat(20))).toMatch(/^\.{1,8}x+$/);
  expect(verdicts(`xxx${'.'.repeat(30)}`.repeat(2))).toMatch(/^\.\.x{10}\.+x{20}\.+$/);
});

/** Returns the voter that should take over as controller, if any. In `failingDials`, 12 means node 1 cannot connect to node 2. */
function nextController(controller: number, failingDials: readonly number[]): number | undefined {
  const [cluster, voters] = [new TestCluster(3), [1, 2, 3]];
  const works = (from: number, to: number) => !failingDials.includes(10 * from + to);
  const failingOf = (from: number) => linksTo(...voters.filter((to) => !works(from, to)));
  const reportOf = (from: number) => ({
    reached: voters.filter((to) => to !== from && works(from, to)),
    failing: failingOf(from),
  });
  const responding = voters.filter((nodeId) => works(controller, nodeId) || works(nodeId, controller));
  cluster.commit(setFailingLinks(cluster.image, new Map(responding.map((nodeId) => [nodeId, failingOf(nodeId)]))));
  return betterController(
    controller,
    responding,
    cluster.image.nodes,
    new Map(responding.map((nodeId) => [nodeId, reportOf(nodeId)])),
  );
}

test('a controller that has lost a node yields to a voter that reaches it, even if that voter cannot dial the controller', () => {
  expect(nextController(1, [13, 31])).toBe(2);
  expect(nextController(1, [13, 31, 21])).toBe(2);
});

test('whichever dials fail among three voters, the role of controller settles', () => {
  const dials = [12, 13, 21, 23, 31, 32];
  for (let bits = 0; bits < 2 ** dials.length; bits++) {
    const failing = dials.filter((_, index) => bits & (1 << index));
    const move = (controller: number) => nextController(controller, failing) ?? controller;
    expect(nextController(move(move(1)), failing), `${failing}`).toBeUndefined();
  }
});
