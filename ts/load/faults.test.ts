import { expect, test } from 'vitest';
import { EventLog, type Outage, outagesBeyond } from './faults.js';
import { loadPage } from './html/page.js';
import { noFindings } from './records.js';
import { combine, type LoadResult, type MachineResult } from './result.js';
import { warningsOf } from './summary.js';
import { defaultWorkload } from './workload.js';

/** Each view has the live nodes and the leader of one partition. */
function eventsOf(...views: ([number[], number?] | undefined)[]) {
  const log = new EventLog();
  for (const [second, view] of views.entries())
    log.add(second, view && { nodeIds: view[0], leaders: view[1] ? [['t-0', view[1]]] : [] });
  return log.events.map(({ second, kind, nodeId = '-' }) => `${second} ${kind} ${nodeId}`);
}

test('a new leader is a failover only if the previous one is down', () => {
  expect(eventsOf([[1, 2], 1], [[2]], [[2], 2], [[1, 2], 2], [[1, 2], 1])).toEqual([
    '1 node-down 1',
    '2 failover 1',
    '3 node-up 1',
    '4 leader-change 2',
  ]);
});

test('silence is the death of a single node, but names no node of a larger cluster', () => {
  expect(eventsOf([[1]], undefined, undefined, [[1]])).toEqual(['1 node-down 1', '3 node-up 1']);
  expect(eventsOf([[1, 2]], undefined, undefined, [[1, 2]])).toEqual(['1 unreachable -', '3 reachable -']);
});

test('a wait is an outage only if the generator was saturated for at most half of it', () => {
  const [short, long] = [
    { fromSecond: 0, seconds: 3 },
    { fromSecond: 4, seconds: 5 },
  ];
  expect(outagesBeyond([short, long], [{ fromSecond: 1.2, seconds: 5 }])).toEqual([long]);
});

/** The result of fully busy machines that got no acknowledgement in the third second. */
function resultOf(...outagesByMachine: Outage[][]): LoadResult {
  const histograms = { acknowledgement: '', endToEnd: '', sendDelay: '' };
  const machines = outagesByMachine.map(
    (outages): MachineResult => ({
      ...histograms,
      ...{ examples: [], notes: [], seconds: 5, rate: 10_000, deliveryRate: 0, backlogRecords: 0, backlogSeconds: 0 },
      counts: { sent: 4, acknowledged: 4, unsent: 0, delivered: 4, redelivered: 0 },
      findings: noFindings(),
      readBack: { found: 4, expired: 0, unchecked: 0 },
      outages,
      points: [1, 1, 0, 1, 1].map((rate, index) => ({
        ...histograms,
        second: index + 1,
        acknowledgedRate: rate,
        deliveredRate: rate,
      })),
      generator: { host: 'h', threads: 1, threadBusy: 1, catchUpBusy: 0, machineBusy: 1, cores: 1, recordsPerCoreSecond: 1 },
    }),
  );
  const cluster = { system: '', protocol: 'kafka', nodesCount: 1, security: '', durability: '' } as const;
  return {
    ...combine(defaultWorkload, machines),
    format: 1,
    label: '',
    startedAt: '',
    cluster,
    nodes: [],
    events: [],
    missedThresholds: [],
  };
}

test("the machines' outages are joined, leave a gap in the chart, and are not blamed on the generator", () => {
  expect(warningsOf(resultOf([]))).toEqual([expect.stringContaining('generator was the bottleneck')]);
  const result = resultOf([{ fromSecond: 2, seconds: 1 }], [{ fromSecond: 2.5, seconds: 1 }]);
  expect(warningsOf(result)).toEqual([expect.stringContaining('outage: for 1.5 s')]);
  expect(loadPage([result])).toMatch(/longest outage.*<rect class="outage".*class="stroke blue" d="M[^"M]+M[^"M]+"/s);
});
