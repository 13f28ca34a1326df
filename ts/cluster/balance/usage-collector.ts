// Gathers what the metadata does not contain: each node's free disk space, the sizes of its replicas, and how far its followers
// lag. The rebalance planner and the admin API need these. Any node can collect them, by asking all the others over the control
// connections. A node that takes more than two seconds is left out of the result.

import type { Clock } from '@millrace/common/clock';
import { appendTo } from '@millrace/common/collections';
import { driveStates } from '@millrace/protocol/admin/cluster-status';
import type { DiskUsage, NodeUsage, ReplicaSize, ReplicaUsage } from '@millrace/protocol/admin/node-usage';
import type { PartitionName, TopicId } from '@millrace/protocol/ids';
import { array, count, number, object, oneOf, optional, pair, record, type TypeOf, text } from '../../rpc/schema.js';
import type { Image } from '../metadata/image.js';
import { withDeadline } from '../node/with-deadline.js';
import type { ControlLinks } from '../quorum/links.js';

export interface LocalUsage extends DiskUsage {
  readonly replicas: readonly ReplicaUsage[];
  readonly drives: readonly DriveUsage[];
}

/** The replicas whose sizes a report lists. */
const sizeDetails = ['none', 'reassigning', 'all'] as const;
type SizeDetail = (typeof sizeDetails)[number];

export interface UsagePorts {
  readonly nodeId: number;
  readonly links: Pick<ControlLinks, 'toMembers' | 'request'>;
  readonly clock: Clock;
  image(): Image;
  measureUsage(done: (usage: LocalUsage) => void): void;
}

const pairs = array(pair(count));

const driveUsage = object({
  id: count,
  path: text,
  state: oneOf(...driveStates),
  problem: optional(text),
  totalSize: count,
  freeSize: count,
  headroomSize: number,
  dataSize: count,
});
export type DriveUsage = TypeOf<typeof driveUsage>;

const usageReport = object({
  diskSize: count,
  diskFree: count,
  /** Bytes left before the node rejects produce requests. */
  diskHeadroom: number,
  dataSize: count,
  /** For each follower node, the records that it lacks in the partitions that this node leads. */
  lags: pairs,
  /** By topic ID, the number and size of each partition that was requested and has a replica on this node. */
  sizes: record(pairs),
  drives: array(driveUsage),
});
export type UsageReport = TypeOf<typeof usageReport>;

export type UsageReports = ReadonlyMap<number, UsageReport>;

export const usageCall = { name: 'usage', request: object({ detail: oneOf(...sizeDetails) }), response: usageReport };

const responseWaitMs = 2000;

/** Asks every connected node for its disk usage and replication lag, and responds to their requests. */
export class UsageCollector {
  readonly #ports: UsagePorts;
  /**
   * The requests that wait for the one measurement in progress. They share it, so calls to a stalled data thread do not pile up.
   */
  readonly #waiting = new Set<(usage: LocalUsage) => void>();
  #isMeasuring = false;

  constructor(ports: UsagePorts) {
    this.#ports = ports;
  }

  /** This node's report, or `undefined` if a shard does not respond in time. */
  report(detail: SizeDetail, done: (report: UsageReport | undefined) => void): void {
    let report: UsageReport | undefined;
    const finish = withDeadline(this.#ports.clock, responseWaitMs, () => {
      this.#waiting.delete(onUsage);
      done(report);
    });
    const onUsage = (usage: LocalUsage) => {
      report = reportOf(usage, sizeFilter(detail, this.#ports.image()));
      finish();
    };
    this.#waiting.add(onUsage);
    if (this.#isMeasuring) return;
    this.#isMeasuring = true;
    this.#ports.measureUsage((usage) => {
      this.#isMeasuring = false;
      for (const waiter of [...this.#waiting]) waiter(usage);
    });
  }

  /** The reports of the nodes that respond in time. */
  collect(detail: SizeDetail, done: (reports: UsageReports) => void): void {
    const links = new Map(this.#ports.links.toMembers.map((link) => [link.peer.nodeId, link]));
    const missing = new Set([this.#ports.nodeId, ...links.keys()]);
    const reports = new Map<number, UsageReport>();
    const finish = withDeadline(this.#ports.clock, responseWaitMs, () => done(new Map(reports)));
    const onResponse = (nodeId: number, report: UsageReport | undefined) => {
      if (report !== undefined) reports.set(nodeId, report);
      if (missing.delete(nodeId) && missing.size === 0) finish();
    };
    for (const [nodeId, link] of links)
      if (!link.request(usageCall, { detail }, (report) => onResponse(nodeId, report))) onResponse(nodeId, undefined);
    this.report(detail, (report) => onResponse(this.#ports.nodeId, report));
  }
}

function sizeFilter(detail: SizeDetail, { topics }: Image): (name: PartitionName) => boolean {
  if (detail !== 'reassigning') return () => detail === 'all';
  return ({ topicId, partition }) => topics.get(topicId)?.partitions[partition]?.reassignment !== undefined;
}

function reportOf({ replicas, ...disk }: LocalUsage, isSizeWanted: (name: PartitionName) => boolean): UsageReport {
  const lags = new Map<number, number>();
  const sizes = new Map<string, [number, number][]>();
  for (const { topicId, partition, size, lags: followers = [] } of replicas) {
    for (const [nodeId, records] of followers) lags.set(nodeId, (lags.get(nodeId) ?? 0) + records);
    if (isSizeWanted({ topicId, partition })) appendTo(sizes, topicId, [partition, size]);
  }
  const dataSize = replicas.reduce((sum, { size }) => sum + size, 0);
  return { ...disk, dataSize, lags: [...lags], sizes: Object.fromEntries(sizes) };
}

export function nodeUsages(reports: UsageReports): readonly NodeUsage[] {
  const lags = new Map<number, number>();
  for (const report of reports.values())
    for (const [nodeId, records] of report.lags) lags.set(nodeId, (lags.get(nodeId) ?? 0) + records);
  return [...reports]
    .map(([nodeId, { diskSize, diskFree, diskHeadroom, dataSize }]) => {
      return { nodeId, diskSize, diskFree, diskHeadroom, dataSize, replicationLag: lags.get(nodeId) ?? 0 };
    })
    .sort((a, b) => a.nodeId - b.nodeId);
}

export function replicaSizes(reports: UsageReports): readonly ReplicaSize[] {
  return [...reports].flatMap(([nodeId, { sizes }]) =>
    Object.entries(sizes).flatMap(([topicId, pairs]) =>
      pairs.map(([partition, size]) => ({ topicId: topicId as TopicId, partition, nodeId, size })),
    ),
  );
}
