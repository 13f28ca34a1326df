// Finds the replicas that this node must report to the controller as failed, so that they leave the ISR and other nodes lead
// their partitions. registration.ts sends the reports. A replica is reported until the metadata lists it in its partition's
// `failed`, or in `emptied` if its records are lost. A *shard* is the store of one data thread.

import { retryOf } from '@millrace/protocol/errors';
import { type PartitionName, partitionIdKey } from '@millrace/protocol/ids';
import type { HostResult } from '../../model/assignment.js';
import { replicaShard, shardsOfTopic } from '../assignments/shard-of.js';
import { isOnFullDisk, whenFull } from '../metadata/full-disks.js';
import type { Image, NodeImage } from '../metadata/image.js';

export interface FailureReport {
  readonly partitions: readonly PartitionName[];
  readonly isDataLost: boolean;
}

/**
 * The replicas that this node cannot serve although it is running: those on a failed shard, those it could not open, and those
 * on a full disk that their partitions can spare.
 */
export class FailedReplicas {
  #shards: ReadonlySet<number> = new Set();
  #isDiskFull = false;
  /** For each partition that could not be opened, whether its records are lost. */
  readonly #partitions = new Map<string, boolean>();
  /** The image for which everything has been reported. A scan visits every partition, so it is not repeated. */
  #reportedImage: Image | undefined;

  setShards(shards: ReadonlySet<number>): void {
    this.#shards = shards;
    this.#reportedImage = undefined;
  }

  get isDiskFull(): boolean {
    return this.#isDiskFull;
  }

  setDiskFull(isFull: boolean): void {
    this.#isDiskFull = isFull;
    this.#reportedImage = undefined;
  }

  /** Whether the replica could not be opened. */
  has(name: PartitionName): boolean {
    return this.#partitions.has(partitionIdKey(name));
  }

  /** Takes note of a shard's results. Returns true if one of them is a failure. */
  record(results: readonly HostResult[]): boolean {
    const failures = results.flatMap((result) => ('handle' in result || result.isRemoval === true ? [] : [result]));
    if (this.#partitions.size > 0) for (const result of results) this.#partitions.delete(partitionIdKey(result));
    // Only the creation of a partition is retried, and such a replica never had a record. Any other failure means lost data.
    for (const result of failures) this.#partitions.set(partitionIdKey(result), retryOf(result.failure) !== 'later');
    if (failures.length > 0) this.#reportedImage = undefined;
    return failures.length > 0;
  }

  /** Returns the failures that the metadata does not show yet. Call `forgetReport` if a report does not reach the controller. */
  takeReports(image: Image, node: NodeImage): readonly FailureReport[] {
    const { nodeId, shardsCount, drives = [] } = node;
    const isHealthy = this.#shards.size + this.#partitions.size === 0 && drives.every(({ state }) => state === 'online');
    if (image === this.#reportedImage || (isHealthy && !this.#isDiskFull)) return [];
    this.#reportedImage = image;
    const lost: PartitionName[] = [];
    const intact: PartitionName[] = [];
    for (const topic of image.topics.values()) {
      const { topicId, partitions } = topic;
      const shardOf = shardsOfTopic(topicId);
      for (const [partition, state] of partitions.entries()) {
        const { replicas, failed, emptied } = state;
        if (replicas.length === 1 || !replicas.includes(nodeId)) continue;
        const isDataLost = this.#partitions.get(partitionIdKey({ topicId, partition }));
        const shard = replicaShard(shardOf, partition, state, node);
        // `pause` means that the partition can spare this replica while its disk is full. A shard number of `shardsCount` means
        // that the replica's drive was not opened.
        const hasFailed =
          isDataLost !== undefined ||
          ((this.#isDiskFull || isOnFullDisk(node, state)) && whenFull(image, topic, state) === 'pause') ||
          shard === shardsCount ||
          this.#shards.has(shard);
        if (isDataLost === true && !emptied.includes(nodeId)) lost.push({ topicId, partition });
        else if (hasFailed && !failed.includes(nodeId)) intact.push({ topicId, partition });
      }
    }
    const reports = [
      { partitions: lost, isDataLost: true },
      { partitions: intact, isDataLost: false },
    ];
    return reports.filter(({ partitions }) => partitions.length > 0);
  }

  forgetReport(): void {
    this.#reportedImage = undefined;
  }
}
