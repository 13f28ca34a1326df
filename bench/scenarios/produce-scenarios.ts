import type { Durability } from '../harness/node.js';
import { shapes } from '../load/servers/shapes.js';
import { atLeast, bothSpinnerModes, cases, otherLogs, type Remark, remark, type Scenario, systemCalls } from './definition.js';

/** The remarks of every produce and read-back scenario, for Millrace and the variant `other`. */
const commonRemarks = (other: string, name: string): readonly Remark[] => [
  remark('ours_cpu_us', 'us CPU per batch'),
  remark(`${other}_cpu_us`, name),
  remark('ours_p99_ms', 'ms p99'),
  remark(`${other}_p99_ms`, name),
  remark('ours_read_mb_per_s', 'MB/s back'),
  remark(`${other}_read_mb_per_s`, name),
  remark('ours_read_cpu_per_gb', 'CPU-s a GB'),
  remark(`${other}_read_cpu_per_gb`, name),
  remark('copies_per_byte', 'copies per byte'),
  systemCalls('ours', 'ours', 'batch'),
  systemCalls('ours', 'ours', 'batch_read_back'),
  systemCalls(other, name, 'batch'),
  systemCalls(other, name, 'batch_read_back'),
];

const diskRateRemark = remark('rate_to_synced_once', 'of the rate of a bare loop that writes and syncs each byte once');

const syncedOneAtATime = '1000 synced records at a time';
const basicCases = ['page cache', 'synced', syncedOneAtATime];

/** Defines a scenario with a case for every shape other than the basic ones. */
function inEveryShape(scenario: string, other: string, otherName: string): readonly Scenario[] {
  const casesOf = (durability: Durability) =>
    cases(...[...shapes.keys()].filter((name) => shapes.get(name)?.durability === durability && !basicCases.includes(name)));
  const definition = {
    name: scenario,
    program: 'produce.js' as const,
    shown: { ours: 'ours_krecords_per_s', bare: `${other}_krecords_per_s`, unit: 'k/s' },
    targets: [],
    remarks: [remark('batch_kib', 'KiB per batch'), remark('rate_ratio', 'of its rate'), ...commonRemarks(other, otherName)],
    // Kafka takes minutes to create thousands of partitions on a busy machine.
    secondsMax: 900,
  };
  return [
    { ...definition, cases: casesOf('buffered'), spinners: ['none'] },
    { ...definition, cases: casesOf('fsync'), spinners: bothSpinnerModes, remarks: [...definition.remarks, diskRateRemark] },
  ];
}

/** Scenarios that produce batches over one of Millrace's protocols, with the same native load generator for both variants. */
export const produceScenarios: readonly Scenario[] = [
  // The bare sink acknowledges from the page cache in both cases.
  ...[
    { cases: cases('page cache'), spinners: ['none'] as const, targets: [atLeast('rate_ratio', 0.8)] },
    { cases: cases('synced'), spinners: bothSpinnerModes, targets: [atLeast('rate_ratio', 0.5)] },
  ].map((definition) => ({
    ...definition,
    name: 'websocket-produce',
    program: 'produce.js' as const,
    shown: { ours: 'ours_batches_per_s', bare: 'bare_batches_per_s', unit: 'batches/s' },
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
  ...inEveryShape('websocket-shapes', 'bare', 'bare'),
  {
    name: 'websocket-sockets',
    program: 'produce.js',
    cases: cases('page cache', '1000 records at a time'),
    spinners: ['none'],
    shown: { ours: 'ours_cpu_us', bare: 'library_cpu_us', unit: 'us CPU per batch' },
    // No target, because both variants are Millrace (decision 0031).
    targets: [],
    remarks: [
      ...commonRemarks('library', 'library'),
      remark('ours_read_again_mb_per_s', 'MB/s on a second read'),
      remark('library_read_again_mb_per_s', 'library'),
      remark('ours_read_again_cpu_per_gb', 'CPU-s a GB'),
      remark('library_read_again_cpu_per_gb', 'library'),
    ],
    secondsMax: 480,
  },
  ...inEveryShape('kafka-shapes', 'kafka', 'Kafka'),
  ...(['websocket-guarantees', 'kafka-guarantees'] as const).map((name) => ({
    name,
    program: 'produce.js' as const,
    cases: cases('synced', syncedOneAtATime),
    spinners: bothSpinnerModes,
    shown: { ours: 'ours_krecords_per_s', bare: 'unsynced_krecords_per_s', unit: 'k/s' },
    // The synced variant of the workload with 1000 records per batch, whose client waits for each response.
    targets: [atLeast('rate_ratio', 0.5)],
    remarks: [diskRateRemark, ...commonRemarks('unsynced', 'not synced')],
    secondsMax: 600,
  })),
];
