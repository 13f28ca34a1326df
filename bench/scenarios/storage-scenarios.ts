import {
  atMost,
  atMostAbsolute,
  bothSpinnerModes,
  cases,
  type HeadlineMetrics,
  type Remark,
  type Scenario,
} from './definition.js';

/** Fields shared by most scenarios that have no target. */
const withoutTarget = { program: 'native', spinners: ['none'], targets: [] } as const;
const throughput: HeadlineMetrics = { ours: 'ours_mb_per_s', bare: 'bare_mb_per_s', unit: 'MB/s' };
const latencies: readonly Remark[] = [
  { metric: 'ours_p99_ms', remark: 'ms p99' },
  { metric: 'bare_p99_ms', remark: 'bare' },
];

/** Scenarios that measure the storage engine on its own. */
export const storageScenarios: readonly Scenario[] = [
  {
    name: 'many-partitions',
    program: 'native',
    cases: cases('1', '16', '256', '1000', '2000'),
    growsWith: 'partitions',
    spinners: bothSpinnerModes,
    shown: throughput,
    targets: [
      atMost('wall_ratio', 1.3),
      atMost('cpu_ratio', 1.3),
      // A journal write for one batch of exactly four blocks takes five blocks, so amplification is 5/4 plus 1 for the
      // segment (docs/decisions/0012-small-commits-are-packed.md).
      { ...atMost('amplification', 2.2), of: { case: '1', value: 2.26 } },
      // Each run acknowledges as many bytes as the journal holds.
      { metric: 'laps', bound: 'at least', value: 8, kind: 'ratio', isFullRunOnly: true },
    ],
    remarks: [
      ...latencies,
      { metric: 'ours_checkpoint_p99_ms', remark: 'ms p99 during checkpoints' },
      { metric: 'bare_checkpoint_p99_ms', remark: 'bare' },
      { metric: 'amplification', remark: 'bytes written per byte' },
      { metric: 'system_calls_per_commit', remark: 'system calls per journal write' },
      { metric: 'laps', remark: 'laps' },
    ],
    secondsMax: 240,
  },
  {
    name: 'append-page-cache',
    program: 'native',
    cases: cases('1', '8'),
    growsWith: 'partitions',
    spinners: ['none'],
    shown: throughput,
    targets: [atMost('wall_ratio', 1 / 0.8), atMost('cpu_ratio', 1.3)],
    remarks: [
      ...latencies.slice(0, 1),
      { metric: 'ours_cpu_per_gb', remark: 'CPU-s a GB' },
      { metric: 'crc_cpu_per_gb', remark: 'of it CRC' },
      { metric: 'bare_cpu_per_gb', remark: 'bare' },
      { metric: 'gathered_cpu_ratio', remark: 'CPU relative to a bare loop with equally large writes' },
    ],
    secondsMax: 90,
  },
  {
    name: 'append-latency',
    program: 'native',
    cases: cases('1000 a second'),
    spinners: bothSpinnerModes,
    shown: { ours: 'ours_p50_ms', bare: 'bare_p50_ms', unit: 'ms p50' },
    targets: [],
    remarks: [...latencies, { metric: 'p50_difference_ms', remark: 'ms above bare at p50' }],
    secondsMax: 120,
  },
  ...['read-hot', 'read-warm', 'read-cold'].map(
    (name): Scenario => ({
      name,
      ...withoutTarget,
      cases: cases('64 KiB batches, 1 MiB reads'),
      shown: throughput,
      remarks: [
        { metric: 'ours_cpu_per_gb', remark: 'CPU-s a GB' },
        { metric: 'bare_cpu_per_gb', remark: 'bare' },
      ],
      secondsMax: 90,
    }),
  ),
  {
    name: 'cold-send',
    ...withoutTarget,
    cases: cases('64 KiB', '256 KiB', '1 MiB', '1 MiB from the device'),
    shown: { ours: 'sendfile_mb_per_s', bare: 'checked_mb_per_s', unit: 'MB/s' },
    remarks: [
      { metric: 'sendfile_cpu_ratio', remark: 'CPU relative to a checksummed buffer: sendfile' },
      { metric: 'splice_cpu_ratio', remark: 'splice on io_uring' },
      { metric: 'store_cpu_ratio', remark: 'the store read path' },
      { metric: 'buffer_cpu_ratio', remark: 'buffer without checksums' },
      { metric: 'checked_cpu_per_gb', remark: 'CPU-s per GB with a checksummed buffer' },
    ],
    secondsMax: 240,
  },
  {
    name: 'local-send',
    ...withoutTarget,
    cases: cases('8 MiB answers'),
    shown: { ours: 'local_mb_per_s', bare: 'system_mb_per_s', unit: 'MB/s' },
    remarks: [
      { metric: 'cpu_ratio', remark: 'CPU relative to the default congestion control' },
      { metric: 'local_cpu_per_gb', remark: 'CPU-s a GB' },
      { metric: 'system_cpu_per_gb', remark: 'with the default' },
    ],
    secondsMax: 120,
  },
  {
    name: 'reopen',
    ...withoutTarget,
    cases: cases('fresh'),
    shown: { ours: 'first_ack_s', unit: 's' },
    remarks: [],
    secondsMax: 60,
  },
  {
    name: 'reopen',
    program: 'native',
    cases: cases('2 GB', '10000 segments'),
    spinners: bothSpinnerModes,
    shown: { ours: 'first_ack_s', bare: 'bare_s', unit: 's' },
    // The first of the three crashes needs the most recovery, because everything written is still in the journal.
    targets: [atMostAbsolute('first_ack_s', 1), atMostAbsolute('first_ack_max_s', 1)],
    remarks: [
      { metric: 'first_ack_max_s', remark: 's at worst' },
      { metric: 'replayed_mb', remark: 'MB replayed' },
      { metric: 'segments', remark: 'segments' },
      { metric: 'data_mb', remark: 'MB of data' },
    ],
    secondsMax: 240,
  },
  {
    name: 'recovery',
    ...withoutTarget,
    cases: cases('a full journal'),
    shown: { ours: 'open_s', bare: 'bare_s', unit: 's' },
    remarks: [
      { metric: 'replayed_mb', remark: 'MB replayed' },
      { metric: 'replayed_mb_per_s', remark: 'MB/s' },
    ],
    secondsMax: 120,
  },
  {
    name: 'retention',
    ...withoutTarget,
    cases: cases('all segments but one'),
    shown: { ours: 'removed_s', bare: 'bare_s', unit: 's' },
    remarks: [
      { metric: 'files', remark: 'files' },
      { metric: 'longest_turn_ms', remark: 'ms for the longest tick' },
      { metric: 'append_p99_before_ms', remark: 'ms append p99 before' },
      { metric: 'append_p99_meanwhile_ms', remark: 'meanwhile' },
    ],
    secondsMax: 150,
  },
  {
    name: 'idle-partitions',
    program: 'native',
    cases: [{ name: '2000' }, { name: '10000', isLeftOutOfQuick: true }],
    growsWith: 'partitions',
    spinners: ['none'],
    shown: { ours: 'create_s', bare: 'bare_s', unit: 's' },
    targets: [atMostAbsolute('used_kib', 16)],
    remarks: [
      { metric: 'created_kib', remark: 'KiB each when new' },
      { metric: 'used_kib', remark: 'KiB each when used' },
      { metric: 'descriptors', remark: 'descriptors' },
    ],
    secondsMax: 120,
  },
  {
    name: 'facade',
    program: 'facade.js',
    cases: cases('64 KiB batches', '1 KiB batches'),
    spinners: ['none'],
    shown: { ours: 'ours_mb_per_s', unit: 'MB/s' },
    targets: [],
    remarks: [
      { metric: 'crossings_per_mb', remark: 'N-API calls per MB' },
      { metric: 'callbacks_per_mb', remark: 'of them into JavaScript' },
      { metric: 'system_calls_per_commit', remark: 'system calls per journal write' },
      { metric: 'batches_per_commit', remark: 'batches per journal write' },
    ],
    secondsMax: 60,
  },
];
