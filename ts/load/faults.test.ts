import { expect, onTestFinished, test, vi } from 'vitest';
import { SourceCluster } from '../kafka-client/cluster.js';
import { type ClusterEvent, EventLog, longestStalls, type Stall, stallsBeyond } from './faults.js';
import { loadPage } from './html/page.js';
import { KafkaDriver } from './kafka-driver.js';
import { noFindings } from './records.js';
import { combine, type LoadResult, type MachineResult, type Step } from './result.js';
import { warningsOf } from './summary.js';
import { highestSustained } from './sustained-rate.js';
import { defaultWorkload } from './workload.js';

/** Each view has the nodes that the cluster lists, if it responds, the leader of one partition, and the nodes that refuse. */
function eventsOf(...views: { listed?: number[]; leader?: number; refusing?: number[] }[]) {
  const log = new EventLog();
  for (const [second, { listed, leader, refusing = [] }] of views.entries())
    log.add(second, listed && { nodeIds: listed, leaders: leader ? [['t-0', leader]] : [] }, refusing);
  return log.events.map(({ second, kind, nodeId = '-' }) => `${second} ${kind} ${nodeId}`);
}

test('a new leader is a failover only if the previous one is down', () => {
  const listed = [1, 2];
  expect(
    eventsOf({ listed, leader: 1 }, { listed, refusing: [1] }, { listed: [2], leader: 2 }, { listed }, { listed, leader: 1 }),
  ).toEqual(['1 node-down 1', '2 failover 1', '3 node-up 1', '4 leader-change 2']);
});

test('a single node is down if it refuses connections, and not if it is slow to respond', () => {
  const up = { listed: [1] };
  expect(eventsOf(up, {}, {}, up)).toEqual(['1 unreachable -', '3 reachable -']);
  expect(eventsOf(up, {}, { refusing: [1] }, up)).toEqual(['1 unreachable -', '2 node-down 1', '3 reachable -', '3 node-up 1']);
});

test('a node that the cluster no longer lists is fenced, and not down', () => {
  expect(eventsOf({ listed: [1, 2] }, { listed: [2] }, { listed: [1, 2] })).toEqual(['1 node-fenced 1', '2 node-up 1']);
});

test.each([
  ['no response to ApiVersions within 30 s', []],
  ['connect ECONNREFUSED 127.0.0.1:9092', [1]],
])('after a ping has failed with "%s", the Kafka brokers that are down are %j', async (message, down) => {
  onTestFinished(() => void vi.restoreAllMocks());
  const metadata = { clusterId: 'c', sender: 'a:1', brokers: ['a:1'], nodeIds: [1], topics: new Map() };
  vi.spyOn(SourceCluster.prototype, 'metadata').mockResolvedValue(metadata);
  vi.spyOn(SourceCluster.prototype, 'connection').mockReturnValue({ request: () => Promise.reject(new Error(message)) } as never);
  const driver = new KafkaDriver({ bootstrap: ['a:1'] }, { onFailure: () => undefined, onNote: () => undefined });
  for (let poll = 0; poll < 3; poll++) expect((await driver.topology([])).nodeIds).toEqual([1]);
  expect([...driver.refusingIds]).toEqual(down);
});

test('overlapping waits of different partitions do not add up to a longer one', () => {
  const wait = (fromSecond: number, seconds: number) => ({ fromSecond, seconds });
  expect(longestStalls([wait(0, 12), wait(10, 16), wait(25, 10), wait(40, 2)])).toEqual([wait(10, 16), wait(40, 2)]);
});

test('a wait is a stall only if the generator was saturated for at most half of it', () => {
  const [short, long] = [
    { fromSecond: 0, seconds: 3 },
    { fromSecond: 4, seconds: 5 },
  ];
  expect(stallsBeyond([short, long], [{ fromSecond: 1.2, seconds: 5 }])).toEqual([long]);
});

interface Run {
  /** The acknowledgements in each second, as a share of the target rate. */
  readonly shares: readonly number[];
  readonly stalls?: Stall[];
  readonly events?: ClusterEvent[];
  readonly bottleneck?: string;
  readonly generatorBusy?: number;
}

function resultOf({ shares, stalls = [], events = [], bottleneck, generatorBusy: busy = 0 }: Run): LoadResult {
  const workload = { ...defaultWorkload, warmupSeconds: 0 };
  const histograms = { acknowledgement: '', endToEnd: '', sendDelay: '' };
  const rates = shares.map((share) => share * workload.rate);
  const machine: MachineResult = {
    ...histograms,
    ...{ examples: [], notes: [], seconds: rates.length, deliveryRate: 0, backlogRecords: 0, backlogSeconds: 0 },
    rate: rates.reduce((sum, rate) => sum + rate) / rates.length,
    counts: { sent: 4, acknowledged: 4, unsent: 0, delivered: 4, redelivered: 0 },
    findings: noFindings(),
    readBack: { found: 4, expired: 0, unchecked: 0 },
    stalls,
    points: rates.map((rate, index) => ({ ...histograms, second: index + 1, acknowledgedRate: rate, deliveredRate: rate })),
    generator: { host: 'h', threads: 1, threadBusy: busy, catchUpBusy: 0, machineBusy: busy, cores: 1, recordsPerCoreSecond: 1 },
  };
  return {
    ...combine(workload, [machine], events),
    format: 1,
    label: '',
    startedAt: '',
    cluster: { system: '', protocol: 'kafka', nodesCount: 1, security: '', durability: '' },
    nodes: bottleneck ? [{ nodeId: 1, cores: 1, bottleneck: { resource: bottleneck, share: 1 }, timeline: [] }] : [],
    missedThresholds: [],
  };
}

const stalls = [{ fromSecond: 2, seconds: 1.5 }];
const paused = { shares: [1, 1, 0, 2, 1], stalls };
const behind = { shares: [0.3, 0.3, 0.3, 0.3, 0.3] };
const downAt = (second: number): ClusterEvent[] => [{ second, kind: 'node-down', nodeId: 1, text: '' }];

test.each<[string, Run, RegExp]>([
  ['a busy generator', { ...behind, generatorBusy: 1 }, /^The load generator was the bottleneck/],
  ['a steady rate below the target', behind, /^The cluster was overloaded: it acknowledged 3,000 records/],
  ['stalls at a low rate', { ...behind, stalls, generatorBusy: 1 }, /^The cluster was overloaded.* waited 1.5 s/],
  ['a stall of a saturated node', { ...paused, bottleneck: 'disk' }, /^The cluster was overloaded.*node 1 was: disk/],
  ['a stall alone', paused, /^No node was seen to fail, but a producer waited 1.5 s/],
  ['a freeze until the end', { shares: [1, 1, 0, 0, 0], stalls }, /^No node was seen to fail/],
  ['a stall long before a death', { ...paused, events: downAt(20) }, /^No node was seen to fail/],
  ['a stall with a death', { ...behind, stalls, events: downAt(3) }, /^The cluster had an outage.* waited 1.5 s/],
])('%s gets one explanation', (_, run, explanation) => {
  const warnings = warningsOf(resultOf(run)).filter((warning) => !warning.startsWith('The target of'));
  expect(warnings).toEqual([expect.stringMatching(explanation)]);
});

test('an outage leaves a gap in the chart, and a stall is not drawn as one', () => {
  const page = loadPage([resultOf({ ...paused, events: downAt(3) })]);
  expect(page).toMatch(/longest outage.*<rect class="outage".*class="stroke blue" d="M[^"M]+M[^"M]+"/s);
  expect(loadPage([resultOf(paused)])).not.toMatch(/longest outage|<rect class="outage"/);
});

test('a search that sustains no rate names the lowest that it tried, and says how to search below it', async () => {
  const steps: Step[] = [];
  const isSustainedAt = async (targetRate: number) => {
    const isSustained = targetRate <= 500;
    steps.push({ targetRate, rate: Math.min(targetRate, 500), p99Ms: 1, isSustained });
    return isSustained;
  };
  const search = { p99MsMax: 10, maxRate: await highestSustained(10_000, 2 ** 30, isSustainedAt, 4), steps };
  const result = { ...resultOf({ shares: [1] }), search };
  expect(warningsOf(result)).toEqual([expect.stringMatching(/no lower than 625 records\/s.*lower --rate/)]);
  expect(warningsOf({ ...result, failure: 'it was interrupted' })).toEqual([]);
  expect(warningsOf({ ...result, search: { ...search, maxRate: 625 } })).toEqual([]);
});
