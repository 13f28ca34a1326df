import type { Durability } from '../harness/node.js';
import { buildShapes, shapes } from '../load/servers/shapes.js';
import {
  asleepAndAwake,
  atMost,
  cases,
  hold,
  noWorseThanPeer,
  otherLogs,
  type Remark,
  remark,
  type Scenario,
  systemCalls,
} from './definition.js';

/** The remarks of every produce and read-back scenario, for Millrace and the variant `other`. */
const commonRemarks = (other: string, name: string): readonly Remark[] => [
  remark('ours_cpu_us', 'us CPU per batch'),
  remark(`${other}_cpu_us`, name),
  remark('ours_p99_ms', 'ms p99'),
  remark(`${other}_p99_ms`, name),
  remark('ours_read_mb_per_s', 'MB/s back'),
  remark(`${other}_read_mb_per_s`, name),
  remark('ours_read_cpu_per_gb', 'CPU-s per GB'),
  remark(`${other}_read_cpu_per_gb`, name),
  remark('copies_per_byte', 'copies per byte'),
  systemCalls('ours', 'ours', 'batch'),
  systemCalls('ours', 'ours', 'batch_read_back'),
  systemCalls(other, name, 'batch'),
  systemCalls(other, name, 'batch_read_back'),
];

const diskRateRemark = remark('rate_to_synced_once', 'of the rate of a bare loop that writes and syncs each byte once');

const basicCases = ['page cache', 'synced'];

/** Defines a scenario with a case for every shape other than the basic ones. */
function inEveryShape(scenario: string, other: string, otherName: string, goals: Scenario['goals']): readonly Scenario[] {
  const casesOf = (durability: Durability) =>
    cases(...[...shapes.keys()].filter((name) => shapes.get(name)?.durability === durability && !basicCases.includes(name)));
  const definition = {
    name: scenario,
    program: 'produce.js' as const,
    headline: { ours: 'ours_krecords_per_s', peer: `${other}_krecords_per_s`, unit: 'k/s' },
    goals,
    remarks: [remark('batch_kib', 'KiB per batch'), remark('rate_ratio', 'of its rate'), ...commonRemarks(other, otherName)],
    // Kafka takes minutes to create thousands of partitions on a busy machine.
    secondsMax: 900,
  };
  return [
    { ...definition, cases: casesOf('buffered'), coresAwake: ['none'] },
    { ...definition, cases: casesOf('fsync'), coresAwake: asleepAndAwake, remarks: [...definition.remarks, diskRateRemark] },
  ];
}

/** Scenarios that produce batches over one of Millrace's protocols, with the same native load generator for both variants. */
export const produceScenarios: readonly Scenario[] = [
  // The bare sink acknowledges from the page cache in both cases.
  ...[
    { cases: cases('page cache'), coresAwake: ['none'] as const },
    { cases: cases('synced'), coresAwake: asleepAndAwake },
  ].map((definition) => ({
    ...definition,
    name: 'websocket-produce',
    goals: [],
    program: 'produce.js' as const,
    headline: { ours: 'ours_batches_per_s', peer: 'bare_batches_per_s', unit: 'batches/s' },
    remarks: [
      ...commonRemarks('bare', 'bare'),
      diskRateRemark,
      remark('segment_write_kib', 'KiB per segment write'),
      remark('crossings_per_batch', 'N-API calls per batch'),
      remark('ours_krecords_per_s', 'k/s Millrace'),
      ...otherLogs,
    ],
    secondsMax: 600,
  })),
  ...inEveryShape('websocket-shapes', 'bare', 'bare', []),
  ...inEveryShape('kafka-shapes', 'kafka', 'Kafka', noWorseThanPeer),
];

/** The scenario that `--against` and `--topic-config` select. It compares two Millrace nodes and is in no baseline. */
export const buildComparison: readonly Scenario[] = [...buildShapes].map(([name, { durability }]) => ({
  name: 'builds',
  program: 'produce.js',
  cases: cases(name),
  coresAwake: durability === 'fsync' ? asleepAndAwake : ['none'],
  headline: { ours: 'ours_cpu_us', peer: 'other_cpu_us', unit: 'us CPU per batch' },
  goals: [hold(atMost('cpu_ratio', 1))],
  remarks: [
    remark('rate_ratio', 'of the other produce rate'),
    remark('read_cpu_ratio', 'of the other consume CPU'),
    ...commonRemarks('other', 'other').slice(2),
  ],
  secondsMax: 300,
}));
