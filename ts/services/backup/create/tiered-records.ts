// Lets a backup refer to the segments that tiered storage already has in its bucket, instead of copying their records. Say a
// partition has offsets 0 to 2999 there, and ends at 3400. The backup lists those segments, and copies only from 3000 on.
//
// 1. `hold` chooses the segments when the backup starts, and writes a *hold*: an object that keeps retention from deleting them
//    (../../tiering/holds.ts). Only afterwards does `addTo` list them for the backup.
// 2. A backup aborts the transactions that its end offsets would split (cut.ts). `hold` waits until all decided commits have
//    their markers, before those offsets are chosen. So no transaction in these segments is split, and each segment's own list of
//    aborted transactions stays true.
// 3. A partition whose log no longer continues its segments, as after an unclean election, is copied in full instead.

import { slicesOf } from '@millrace/common/collections';
import type { S3Address } from '@millrace/common/s3/settings';
import type { PartitionName, TopicId } from '@millrace/protocol/ids';
import { isTiered } from '../../../model/config/topic-settings.js';
import type { BackupCatalog, RemoteExtent } from '../../tiering/backup-catalog.js';
import { logKeyOf } from '../../tiering/catalog.js';
import { placeHold } from '../bucket/holds.js';
import type { PartitionBackup, TieredSegment } from '../bucket/manifest.js';
import { type Page, pageEntriesMax } from '../bucket/pages.js';
import type { ClusterClient } from '../cluster-client.js';
import type { Job } from '../job.js';
import { type PartitionId, waitForCommits } from './cut.js';
import { describeSourceTopics } from './source-topics.js';
import { Uploader } from './uploader.js';

/** The tiered storage of the cluster that a job runs in. */
export interface ClusterTier {
  readonly location: S3Address;
  readonly catalog: BackupCatalog;
}

const nameOf = ({ topicId, partition }: PartitionId): PartitionName => ({ topicId: topicId as TopicId, partition });

export class TieredRecords {
  readonly #job: Job;
  readonly #cluster: ClusterClient;
  readonly #runId: string;
  readonly #tier: ClusterTier | undefined;
  readonly #uploader: Uploader;
  /** The range of offsets that each partition has in tiered storage, by `logKeyOf`. */
  readonly #extents = new Map<string, RemoteExtent>();

  /** Without `tier`, the backup copies all records. */
  constructor(job: Job, cluster: ClusterClient, runId: string, tier: ClusterTier | undefined) {
    this.#job = job;
    this.#cluster = cluster;
    this.#runId = runId;
    this.#tier = tier;
    // The number becomes part of the uploaded objects' names. The nodes' uploads of records (share.ts) are numbered from 1, so 0
    // is free.
    this.#uploader = new Uploader(job, { runId, number: 0, keyId: job.keyring?.keyId }, []);
  }

  /** Where the segments are, if the backup refers to any. */
  get location(): S3Address | undefined {
    return this.#extents.size > 0 ? this.#tier?.location : undefined;
  }

  /**
   * Chooses the tiered segments that the backup refers to, and keeps retention from deleting them. Call it before any copying.
   */
  async hold(): Promise<void> {
    if (this.#tier === undefined) return;
    const { location, catalog } = this.#tier;
    for (const { topicId, configs, logs } of await describeSourceTopics(this.#cluster)) {
      if (!isTiered(configs)) continue;
      const extents = await this.#cluster.call(() => catalog.describeExtents(topicId as TopicId, logs.length));
      for (const [partition, extent] of extents.entries())
        if (extent !== undefined) this.#extents.set(logKeyOf(nameOf({ topicId, partition })), extent);
    }
    if (this.#extents.size === 0) return;
    const ranges = Object.fromEntries([...this.#extents].map(([key, { from, until }]) => [key, [from, until] as const]));
    await placeHold(this.#job, this.#runId, location, ranges);
    await waitForCommits(this.#cluster);
  }

  /** The offset below which a partition's records need no copy. */
  endOf(partition: PartitionId): number {
    return this.#extents.get(logKeyOf(nameOf(partition)))?.until ?? 0;
  }

  /** Adds the list of segments to a partition's backup. Returns undefined if the partition must be copied in full after all. */
  async addTo(partition: PartitionId, backup: PartitionBackup): Promise<PartitionBackup | undefined> {
    const name = nameOf(partition);
    const extent = this.#extents.get(logKeyOf(name));
    const catalog = this.#tier?.catalog;
    if (extent === undefined || catalog === undefined || backup.logStartOffset >= extent.until) return backup;
    const list = await this.#cluster.call(() => catalog.listSegments(name, extent));
    if (list === undefined || backup.endOffset < extent.until) {
      this.#extents.delete(logKeyOf(name));
      return undefined;
    }
    const segments = list.segments.map(
      ({ kind, base, end, ...rest }): TieredSegment => ({ ...rest, baseOffset: base, endOffset: end }),
    );
    const segmentPages: Page[] = [];
    for (const some of slicesOf(segments, pageEntriesMax)) segmentPages.push(await this.#uploader.putPage(some));
    return { ...backup, logStartOffset: Math.min(Math.max(backup.logStartOffset, list.start), backup.endOffset), segmentPages };
  }
}
