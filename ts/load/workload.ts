// What a load test does: its topics, producers, consumers and pace.

import { array, boolean, count, number, object, oneOf, optional, record, type TypeOf, text } from '../rpc/schema.js';

export const deliveries = ['stream', 'group', 'filtered', 'table', 'queue', 'request'] as const;
export const compressions = ['gzip', 'snappy', 'lz4', 'zstd'] as const;

export const workloadSchema = object({
  name: text,
  topics: count,
  /** Partitions per topic. */
  partitions: count,
  /** Absent for three replicas, or one on each node of a smaller cluster. */
  replicationFactor: optional(count),
  /** The durability of the test's topics. Absent for the cluster's default. */
  durability: optional(oneOf('fsync', 'buffered')),
  topicConfigs: record(text),
  /** The size of a value, or with a payload file their mean size. */
  recordSize: count,
  /** The name of the file whose lines are the payloads. Absent for random bytes. */
  payloadFile: optional(text),
  compression: optional(oneOf(...compressions)),
  /** Producers write in transactions, and a record is acknowledged by its commit. */
  isTransactional: optional(boolean),
  /** The number of distinct keys, which are used in turn. With 0, records have no key. */
  keys: count,
  /** Producers per topic. */
  producers: count,
  /** Subscriptions per topic. With 0, the records are read only afterwards, to check them. */
  subscriptions: count,
  /** Consumers per subscription. */
  consumers: count,
  /**
   * How the records are consumed. The consumers of a `stream` subscription divide the partitions. A `filtered` subscription
   * receives one key, and a `table` simulates a web page that shows the latest value of one key. The consumers of a `group` are
   * members of a consumer group, and those of a `queue` are members of a share group. With `request`, the consumers reply to each
   * record, and the reply counts as its acknowledgement.
   */
  delivery: oneOf(...deliveries),
  /** Each filtered subscription or table logs in with a token that is limited to its key. */
  hasVisitors: optional(boolean),
  /** Records per second over all producers. With 0, producers write as fast as the cluster acknowledges. */
  rate: number,
  /** The rate of the warm-up, from which the rate then rises linearly to `rate`. */
  rampFrom: optional(number),
  warmupSeconds: number,
  durationSeconds: number,
  /** Writing ends early after this many bytes of records. 0 is no limit. */
  sizeMax: count,
  /** Consumers start once this many bytes are acknowledged, or when writing ends. */
  backlogSize: count,
  batchSize: count,
  lingerMs: count,
  /** Differences between this workload and the file that it came from. */
  notes: array(text),
});

export type Workload = TypeOf<typeof workloadSchema>;

export const defaultWorkload: Workload = {
  name: 'custom',
  topics: 1,
  partitions: 8,
  topicConfigs: {},
  recordSize: 1024,
  keys: 0,
  producers: 1,
  subscriptions: 1,
  consumers: 1,
  delivery: 'stream',
  rate: 10_000,
  warmupSeconds: 3,
  durationSeconds: 30,
  sizeMax: 0,
  backlogSize: 0,
  batchSize: 64 << 10,
  lingerMs: 0,
  notes: [],
};

export const presets = {
  throughput: { rate: 0, partitions: 16, producers: 4, consumers: 4 },
  services: { rate: 5000, recordSize: 256, topics: 50, partitions: 3, producers: 2, subscriptions: 2 },
  dashboard: { rate: 5000, recordSize: 100, keys: 2000, subscriptions: 2000, delivery: 'table' },
  visitors: { rate: 1000, recordSize: 100, keys: 1000, subscriptions: 1000, delivery: 'table', hasVisitors: true },
  requests: { rate: 1000, recordSize: 256, partitions: 4, producers: 2, consumers: 2, delivery: 'request' },
  queue: { rate: 2000, recordSize: 256, partitions: 4, consumers: 16, delivery: 'queue' },
  backlog: { rate: 50_000, consumers: 2, backlogSize: 2 ** 30, durationSeconds: 60 },
} as const satisfies Readonly<Record<string, Partial<Workload>>>;

export const recordSizes = { min: 24, max: 2 * 2 ** 20 } as const;

/** The check of the records keeps some state for each sequence in each subscription. */
const sequencesMax = 1_000_000;
const connectionsMax = 100_000;
const secondsMax = 7 * 24 * 3600;

/** Whether each subscription reads one key. */
export const readsOneKey = (delivery: Workload['delivery']) => delivery === 'filtered' || delivery === 'table';

/**
 * A producer numbers its records separately in each lane. A lane is a key if consumers filter by key, and a partition otherwise.
 */
export function lanesCount({ delivery, keys, partitions }: Workload): number {
  return readsOneKey(delivery) ? keys : partitions;
}

/** The number of record sequences: one for each topic, producer and lane. */
export function sequencesCount(workload: Workload): number {
  return workload.topics * workload.producers * lanesCount(workload);
}

/** Whether consumers read from the beginning of the run, so that end-to-end latency does not include a backlog. */
export function readsLive({ subscriptions, backlogSize }: Workload): boolean {
  return subscriptions > 0 && backlogSize === 0;
}

/** Whether consumers join a group. A group may deliver an offset again. */
export const hasGroups = ({ delivery }: Workload) => delivery !== 'stream' && !readsOneKey(delivery);

export const replyTopicsOf = ({ delivery }: Workload, topics: readonly string[]) =>
  delivery === 'request' ? topics.map((topic) => `${topic}.replies`) : [];

/** The number of records that the logs must have. An acknowledged request also has a reply. */
export const storedCount = ({ delivery }: Workload, acknowledged: number) => acknowledged * (delivery === 'request' ? 2 : 1);

/** The target rate, averaged over the measurement. */
export const meanRate = ({ rate, rampFrom = rate }: Workload) => (rampFrom + rate) / 2;

/** Returns the reason why the workload cannot run, or undefined if it can. */
export function workloadProblem(workload: Workload): string | undefined {
  const { topics, partitions, producers, subscriptions, consumers, delivery, keys, recordSize, rate, backlogSize } = workload;
  const seconds = workload.warmupSeconds + workload.durationSeconds;
  const connections = topics * (producers + subscriptions * consumers);
  const tracked = Math.max(
    sequencesCount(workload),
    topics * producers * subscriptions * (readsOneKey(delivery) ? 1 : partitions),
  );
  const zero = Object.entries({ topics, partitions, producers, consumers }).find(([, value]) => value === 0);
  if (zero !== undefined) return `the number of ${zero[0]} must be at least 1`;
  if (recordSize < recordSizes.min || recordSize > recordSizes.max)
    return `the record size must be between ${recordSizes.min} and ${recordSizes.max} bytes, not ${recordSize}`;
  if (workload.durationSeconds <= 0 || seconds > secondsMax) return 'the duration must be above 0 and at most 7 days';
  if (delivery === 'stream' && consumers > partitions)
    return `${consumers} consumers cannot divide ${partitions} partitions; use more partitions or fewer consumers`;
  if (readsOneKey(delivery) && consumers > 1)
    return 'a filtered subscription or table has one consumer; use more subscriptions instead';
  if (readsOneKey(delivery) && (keys === 0 || keys > subscriptions))
    return `every key needs a subscription that checks its records, so use 1 to ${subscriptions} keys, not ${keys}`;
  if (connections > connectionsMax) return `the workload has ${connections} clients, and the limit is ${connectionsMax}`;
  if (tracked > sequencesMax)
    return `the workload has ${tracked} combinations of producer, partition and subscription, and at most ${sequencesMax} can be checked`;
  if (rate > 0 && backlogSize > meanRate(workload) * recordSize * seconds)
    return `the run ends before a backlog of ${sizeText(backlogSize)} is written; use a smaller backlog, a higher rate or a longer duration`;
  if (workload.rampFrom !== undefined && (workload.rampFrom >= rate || workload.sizeMax > 0))
    return `a ramp needs a --rate above ${workload.rampFrom} to rise to, and cannot be used with --max-bytes`;
  if (delivery === 'request' && (subscriptions !== 1 || backlogSize > 0 || workload.isTransactional || workload.compression))
    return 'requests need one subscription, and cannot be used with a backlog, transactions or compression';
  return undefined;
}

function sizeText(size: number): string {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB'];
  const power = Math.min(units.length - 1, Math.floor(Math.log2(Math.max(size, 1)) / 10));
  return `${Number((size / 1024 ** power).toPrecision(4))} ${units[power]}`;
}

export const countText = (value: number) => Math.round(value).toLocaleString('en');

/** A count with its noun, such as "1 topic" or "2,000 records". */
export const counted = (value: number, noun: string) => `${countText(value)} ${noun}${value === 1 ? '' : 's'}`;

/** Describes the workload in one line. */
export function workloadText(workload: Workload): string {
  const { topics, partitions, producers, subscriptions, consumers, delivery, rate, keys, backlogSize, sizeMax } = workload;
  const filtered = workload.hasVisitors ? 'visitor' : 'filtered subscription';
  const table = workload.hasVisitors ? 'visitor' : 'page';
  const subscription = { table, stream: 'subscription', group: 'consumer group', filtered, queue: 'queue', request: 'service' }[
    delivery
  ];
  const ramp = workload.rampFrom === undefined ? '' : `${countText(workload.rampFrom)} rising to `;
  return [
    `${rate === 0 ? 'unthrottled records' : `${ramp}${countText(rate)} records/s`} of ${sizeText(workload.recordSize)}`,
    workload.payloadFile && `payloads from ${workload.payloadFile}`,
    workload.compression,
    `${workload.durationSeconds} s after ${workload.warmupSeconds} s of warm-up`,
    sizeMax > 0 && `at most ${sizeText(sizeMax)}`,
    `${counted(topics, 'topic')} with ${counted(partitions, 'partition')}`,
    keys > 0 && counted(keys, 'key'),
    counted(topics * producers, workload.isTransactional ? 'transactional producer' : 'producer'),
    `${counted(topics * subscriptions, subscription)}${consumers > 1 ? ` with ${consumers} consumers` : ''}`,
    backlogSize > 0 && `a backlog of ${sizeText(backlogSize)}`,
  ]
    .filter(Boolean)
    .join(', ');
}
