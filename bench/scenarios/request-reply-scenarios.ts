import { atMost, cases, remark, type Scenario } from './definition.js';

/** The SDK's request and reply, against NATS core. */
export const requestReplyScenario: Scenario = {
  name: 'request-reply',
  program: 'request-reply.js',
  cases: cases('1 in flight', '32 in flight'),
  coresAwake: ['none'],
  headline: { ours: 'ours_p50_ms', peer: 'nats_p50_ms', unit: 'ms round trip' },
  goals: [atMost('p50_ratio', 3)],
  remarks: [remark('ours_p99_ms', 'ms p99'), remark('nats_p99_ms', 'NATS')],
  secondsMax: 300,
};
