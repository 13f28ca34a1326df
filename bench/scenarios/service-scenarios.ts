import { atMost, cases, remark, type Scenario } from './definition.js';

/** Each is a rate, a durability, and the role of the node that the clients are connected to. */
export const sendToArrivalCases = ['leader', 'follower'].flatMap((entry) =>
  ['buffered', 'fsync'].flatMap((durability) => [200, 1000, 10_000].map((rate) => `${rate} ${durability} ${entry}`)),
);

/** Latency through the SDK, against NATS. */
export const serviceScenarios: readonly Scenario[] = [
  {
    name: 'send-to-arrival',
    program: 'send-to-arrival.js',
    cases: cases(...sendToArrivalCases),
    coresAwake: ['none'],
    headline: { ours: 'ours_p50_ms', peer: 'jetstream_p50_ms', unit: 'ms p50' },
    goals: [atMost('p50_ratio', 0.7), atMost('p99_ratio', 0.7), atMost('cpu_ratio', 0.7)],
    remarks: [remark('ours_p99_ms', 'ms p99'), remark('jetstream_p99_ms', 'JetStream'), remark('cpu_ratio', 'of the CPU')],
    secondsMax: 600,
  },
  {
    name: 'request-reply',
    program: 'request-reply.js',
    cases: cases('1 in flight', '32 in flight'),
    coresAwake: ['none'],
    headline: { ours: 'ours_p50_ms', peer: 'nats_p50_ms', unit: 'ms round trip' },
    goals: [atMost('p50_ratio', 3)],
    remarks: [remark('ours_p99_ms', 'ms p99'), remark('nats_p99_ms', 'NATS')],
    secondsMax: 300,
  },
];
