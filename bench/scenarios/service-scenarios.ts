import { atLeast, atMost, cases, type Goal, remark, type Scenario } from './definition.js';

// A name is a rate, a durability, the role of the node that the clients are connected to, and sometimes an option.
const casesOf = (entry: string, ...rates: number[]) =>
  ['buffered', 'fsync'].flatMap((durability) => rates.map((rate) => `${rate} ${durability} ${entry}`));
const optionCases = ['compacted', 'filter', 'secured'].map((option) => `1000 buffered follower ${option}`);

export const sendToArrivalCases = [...casesOf('leader', 200, 1000), ...casesOf('follower', 200, 1000), ...optionCases];

const shared = { coresAwake: ['none'], sharesProcess: true, secondsMax: 240 } as const;

const remarksOf = (peer: string, label: string) => [
  remark('ours_p99_ms', 'ms p99'),
  remark(`${peer}_p99_ms`, label),
  remark('cpu_ratio', 'of the CPU'),
  remark('fresh_p50_ratio', 'of the p50 in the first 10 s'),
  remark('fresh_p99_ratio', 'of that p99'),
  remark('fresh_cpu_ratio', 'of that CPU'),
];

const stateScenario = (name: string, ...goals: Goal[]): Scenario => ({
  ...shared,
  name: 'state',
  program: 'state.js',
  cases: cases(name),
  headline: { ours: 'ours_rate_per_s', peer: 'nats_rate_per_s', unit: 'calls/s' },
  goals,
  remarks: [remark('ours_p50_ms', 'ms p50'), remark('nats_p50_ms', 'NATS'), remark('cpu_ratio', 'of the CPU')],
});

/** What an application gets through the SDK, against NATS and BullMQ. */
export const serviceScenarios: readonly Scenario[] = [
  {
    ...shared,
    name: 'send-to-arrival',
    program: 'send-to-arrival.js',
    cases: cases(...sendToArrivalCases),
    headline: { ours: 'ours_p50_ms', peer: 'jetstream_p50_ms', unit: 'ms p50' },
    goals: [],
    remarks: remarksOf('jetstream', 'JetStream'),
  },
  {
    ...shared,
    name: 'send-to-arrival',
    program: 'send-to-arrival.js',
    cases: cases('200 fsync leader paused'),
    headline: { ours: 'ours_max_ms', peer: 'jetstream_max_ms', unit: 'ms, slowest record' },
    goals: [],
    remarks: [],
  },
  {
    ...shared,
    name: 'request-reply',
    program: 'request-reply.js',
    cases: cases('1 in flight', '32 in flight', '1 in flight on 3 nodes', '32 in flight on 3 nodes'),
    headline: { ours: 'ours_p50_ms', peer: 'nats_p50_ms', unit: 'ms round trip' },
    goals: [],
    remarks: remarksOf('nats', 'NATS'),
  },
  stateScenario('get 1 in flight', atMost('p50_ratio', 1.5), atLeast('rate_ratio', 1)),
  stateScenario('get 32 in flight', atMost('p50_ratio', 1.5), atLeast('rate_ratio', 1)),
  stateScenario('update 32 in flight', atLeast('rate_ratio', 1.5)),
  {
    ...shared,
    name: 'conditional-write',
    program: 'conditional-write.js',
    cases: cases('1 in flight', '32 in flight'),
    headline: { ours: 'ours_cpu_per_million', peer: 'plain_cpu_per_million', unit: 'CPU-s per million' },
    goals: [atMost('cpu_ratio', 2)],
    remarks: [remark('rate_ratio', 'of the rate')],
  },
  {
    ...shared,
    name: 'jobs',
    program: 'jobs.js',
    cases: cases('10 in flight', '100 in flight'),
    headline: { ours: 'ours_rate_per_s', peer: 'bullmq_rate_per_s', unit: 'jobs/s' },
    goals: [],
    remarks: [remark('cpu_ratio', 'of the CPU')],
  },
  {
    ...shared,
    name: 'age',
    program: 'age.js',
    secondsMax: 600,
    cases: cases('1000 records/s'),
    headline: { ours: 'ours_p99_ms', peer: 'new_p99_ms', unit: 'ms p99' },
    goals: [],
    remarks: [remark('ours_max_ms', 'ms at most'), remark('cpu_ratio', 'of the CPU')],
  },
];
