import { expect, test } from 'vitest';
import { TestCluster } from '../commands/cluster.fixture.js';
import { planCluster } from './cluster-plan.js';
import { nodeUsages, type UsageReport } from './usage-collector.js';

const emptyReport: UsageReport = {
  diskSize: 1000,
  diskFree: 1000,
  diskHeadroom: 1000,
  dataSize: 0,
  lags: [],
  sizes: {},
  drives: [],
};

test('a plan leaves out a node whose disk is too small and one that has not reported, and says why', () => {
  const cluster = new TestCluster(4);
  cluster.create('t', { assignments: [[1], [1], [1], [1]] });
  const [topicId = ''] = cluster.image.topics.keys();
  const sizes = { [topicId]: [0, 1, 2, 3].map((partition) => [partition, 100] as const) };
  const reports = new Map([
    [1, { ...emptyReport, sizes }],
    [2, emptyReport],
    [3, { ...emptyReport, diskHeadroom: 99 }],
  ]);
  const steps = planCluster(cluster.image, reports);
  let step = steps.next();
  while (!step.done) step = steps.next();
  expect(step.value.moves.map(({ to }) => to)).toEqual([[2], [2]]);
  expect(step.value.excluded).toEqual([
    { nodeId: 4, reason: 'it did not report its disk usage' },
    { nodeId: 3, reason: 'its disk has too little free space for an even share' },
  ]);
});

test("a node's replication lag is the sum of what all leaders report about it", () => {
  const reports = new Map<number, UsageReport>([
    [3, { ...emptyReport, lags: [[1, 2]] }],
    [1, { ...emptyReport, lags: [[3, 5]] }],
    [2, { ...emptyReport, lags: [[3, 7]] }],
  ]);
  expect(nodeUsages(reports).map(({ replicationLag }) => replicationLag)).toEqual([2, 0, 12]);
});
