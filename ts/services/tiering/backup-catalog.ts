// What the backup service of the same node reads from the catalog, and what a restore writes to it.
//
// The catalog (catalog.ts) lists the segments that tiered storage has in its bucket. A partition's segments there are its remote
// log. Their head is the entry with that log's start, its end and the leader epoch that may change it, and a new leader takes the
// log over by writing its own epoch there. A backup refers to these segments instead of copying their records.

import { errorForName } from '@millrace/client/internal/core/errors';
import { firstIndex } from '@millrace/common/collections';
import type { PartitionName, TopicId } from '@millrace/protocol/ids';
import type { Leadership } from '../../model/tiering.js';
import type { ServiceCluster } from '../service.js';
import { type Change, logKeyOf, type Segment, type StoredSegment } from './catalog.js';
import { type TierPorts, write } from './ports.js';

/** The stored segments of a partition at one moment. */
export interface RemoteExtent {
  readonly from: number;
  readonly until: number;
  /** The key of the segment that ends at `until`. */
  readonly lastKey: string;
}

export interface SegmentList {
  /** The log start offset. */
  readonly start: number;
  readonly segments: readonly Segment[];
}

export class BackupCatalog {
  readonly #ports: TierPorts;
  readonly #cluster: ServiceCluster;

  constructor(ports: TierPorts, cluster: ServiceCluster) {
    this.#ports = ports;
    this.#cluster = cluster;
  }

  /** Returns an entry for each partition of the topic, which is undefined if the partition has no stored segment. */
  async describeExtents(topicId: TopicId, partitionsCount: number): Promise<readonly (RemoteExtent | undefined)[]> {
    await this.#ports.topic.sync();
    return Array.from({ length: partitionsCount }, (_, partition) => {
      const { segments } = this.#ports.catalog.logOf({ topicId, partition });
      const first = segments[0];
      const last = segments.at(-1);
      return first && last && { from: first.base, until: last.end, lastKey: last.key };
    });
  }

  /**
   * Lists the segments of an extent that are still readable. Returns undefined if the log has been deleted or has diverged since.
   */
  async listSegments(name: PartitionName, { until, lastKey }: RemoteExtent): Promise<SegmentList | undefined> {
    await this.#ports.topic.sync();
    const { head, segments } = this.#ports.catalog.logOf(name);
    const route = this.#cluster.view.topicById(name.topicId)?.partitions[name.partition];
    if (head === undefined || route === undefined) return undefined;
    // The partition has a new leader, which has not taken over the remote log yet. Only then does it compare its own log with
    // these segments, so after an unclean election they might still be cut off.
    if (head.leaderEpoch < route.leaderEpoch)
      throw errorForName('leader-not-available', `the leader of ${logKeyOf(name)} has not taken over its remote log yet`);
    const listed = segments.filter(({ base, end }) => end > head.start && base < until);
    const isIntact = head.start >= until || (listed.at(-1)?.key === lastKey && listed.at(-1)?.end === until);
    return isIntact ? { start: head.start, segments: listed } : undefined;
  }

  // A restore fills the remote log of a topic that is not tiered yet, so no leader changes that log meanwhile.

  /** Records a segment before its first object exists. Returns false if an earlier attempt has already stored its offsets. */
  beginImport(name: PartitionName, key: string, base: number): Promise<boolean> {
    return write(this.#ports.topic, () => (this.#hasSegmentAt(name, base) ? [] : [[key, { kind: 'uploading' }]]));
  }

  /**
   * Marks a restored segment as stored, unless a concurrent attempt at the restore has stored the same offsets. The entry then
   * stays `uploading`, and is discarded when a leader first takes over the remote log.
   */
  async finishImport(name: PartitionName, key: string, segment: StoredSegment): Promise<void> {
    const { catalog, topic } = this.#ports;
    const isWanted = () => catalog.logOf(name).uploads.has(key) && !this.#hasSegmentAt(name, segment.base);
    await write(topic, () => (isWanted() ? [[key, segment]] : []));
  }

  /** Gives the imported segments a head, which the leader takes over once the topic is tiered. */
  async openImported(leadership: Leadership, start: number, end: number): Promise<void> {
    const { catalog, topic } = this.#ports;
    const head: Change = [logKeyOf(leadership), { kind: 'head', leaderEpoch: leadership.leaderEpoch, start, end, epochs: [] }];
    await write(topic, () => (catalog.logOf(leadership).head === undefined ? [head] : []));
  }

  #hasSegmentAt(name: PartitionName, base: number): boolean {
    const { segments } = this.#ports.catalog.logOf(name);
    return segments[firstIndex(segments, (each) => each.base >= base)]?.base === base;
  }
}
