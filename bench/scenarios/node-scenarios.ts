import { atMost, cases, type Remark, remark, type Scenario, systemCalls } from './definition.js';

/** The remarks of the fan-out scenario: latency, losses and cost for Millrace and its peers. */
const delivery: readonly Remark[] = [
  remark('ours_p99_ms', 'ms p99'),
  remark('nats_p99_ms', 'NATS core'),
  remark('centrifugo_p99_ms', 'Centrifugo'),
  remark('ours_missing', 'deliveries missing'),
  remark('nats_missing', 'with NATS core'),
  remark('centrifugo_missing', 'with Centrifugo'),
  remark('copies_per_published_byte', 'copies per published byte by Millrace'),
  remark('client_send_delay_ms', 'ms maximum client send delay'),
  systemCalls('ours', 'ours', 'delivery'),
  systemCalls('nats', 'NATS core', 'delivery'),
  systemCalls('centrifugo', 'Centrifugo', 'delivery'),
];

/** Scenarios that measure a whole node through its client protocols, against a peer measured in the same session. */
export const nodeScenarios: readonly Scenario[] = [
  {
    name: 'cold-start',
    program: 'cold-start.js',
    cases: cases('new directory'),
    coresAwake: ['none'],
    headline: { ours: 'first_ack_s', peer: 'kafka_first_ack_s', unit: 's' },
    goals: [],
    remarks: [
      remark('first_ack_max_s', 's to the first ack at worst'),
      remark('nats_first_ack_s', 'NATS JetStream'),
      remark('bare_first_ack_s', 'bare node:http'),
      remark('ready_s', 's to ready'),
      remark('kafka_ready_s', 'Kafka'),
      remark('nats_ready_s', 'NATS'),
      remark('bare_ready_s', 'bare node:http'),
      remark('resident_mib', 'MiB idle'),
    ],
    // Allows for downloading and building the peers on first use.
    secondsMax: 900,
  },
  {
    name: 'hostile-client',
    program: 'hostile-client.js',
    cases: cases('user'),
    coresAwake: ['none'],
    headline: { ours: 'attacked_p99_ms', peer: 'usual_p99_ms', unit: 'ms p99' },
    goals: [atMost('memory_share', 1)],
    remarks: [
      remark('worst_request', 'was the worst request'),
      remark('attacked_max_ms', 'ms at most'),
      remark('exempt_p99_ratio', 'times the usual p99 with smaller requests, which are not throttled'),
      remark('peak_mib', 'MiB at the peak'),
    ],
    secondsMax: 1500,
    showsLines: true,
  },
  {
    name: 'catch-up',
    program: 'catch-up.js',
    cases: cases('Kafka protocol', 'WebSocket', 'WebSocket buffered', 'WebSocket proxied', 'SDK'),
    coresAwake: ['none'],
    headline: { ours: 'cold_p99_ms', peer: 'alone_p99_ms', unit: 'ms p99' },
    goals: [atMost('cold_p99_ratio', 2)],
    remarks: [
      remark('cached_p99_ratio', 'times the usual p99 if the backlog is cached'),
      remark('shared_p99_ratio', 'on a shared connection'),
      remark('cold_mb_per_s', 'MB/s for the reader'),
      remark('reader_alone_mb_per_s', 'without the quiet topic'),
    ],
    secondsMax: 180,
  },
  {
    name: 'fan-out',
    program: 'fan-out.js',
    cases: cases('1000 at 50'),
    coresAwake: ['none'],
    headline: { ours: 'ours_cpu_per_million', peer: 'nats_cpu_per_million', unit: 'CPU-s per million' },
    goals: [atMost('ours_missing', 0)],
    remarks: delivery,
    // Allows for building the peers on first use.
    secondsMax: 900,
  },
  {
    name: 'http-endpoints',
    program: 'http-endpoints.js',
    cases: cases('produce a record', 'read 100 records'),
    coresAwake: ['none'],
    headline: { ours: 'ours_requests_per_s', peer: 'bare_requests_per_s', unit: 'requests/s' },
    goals: [],
    remarks: [remark('ours_p50_ms', 'ms p50'), remark('ours_p99_ms', 'p99')],
    secondsMax: 120,
  },
];

/** The scenario that `--against` selects. It has its own report, report/builds.ts, and is in no baseline. */
export const buildComparison: readonly Scenario[] = [
  {
    name: 'builds',
    program: 'builds.js',
    cases: cases(
      ...['write', 'commit 1 group', 'commit 32 groups', 'request-reply', 'jobs', 'fan-out'],
      ...['100 B', '1 KiB', 'production', 'three replicas', 'send-to-arrival'],
      ...['get 1 in flight', 'get 32 in flight', 'update 32 in flight', 'kill', 'drive 64 KiB', 'drive 128 KiB', 'visitors'],
    ),
    coresAwake: ['none'],
    headline: { ours: 'runs', unit: 'runs' },
    goals: [],
    remarks: [],
    secondsMax: 300,
  },
];
