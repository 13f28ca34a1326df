// The *catalog* says which segments tiered storage has in its bucket. It is stored in the compacted topic `__remote_segments`,
// and this file defines its entries and indexes them in memory. rules.ts decides the changes.
//
// A partition's segments in the bucket are its *remote log*. Each has an entry, and is stored as *chunks* of about 8 MiB with an
// index. One more entry, the *head*, describes the remote log as a whole. A `discarded` segment is no longer needed, and its
// entry stays until collector.ts has deleted its objects.
//
// These are the keys and the entries' states. A segment's key is also the folder of its objects in the bucket.
//
//   TOPIC_ID/PARTITION                            head
//   TOPIC_ID/PARTITION/BASE-LEADER_EPOCH-RANDOM   uploading ──► stored ──► discarded ──► (deleted)
//                                                     └────────────────────────▲
//
// A segment that an unclean election has cut from its log becomes `detached`. It may be the only copy of its records, so it is
// discarded only with its topic.

import { firstIndex } from '@millrace/common/collections';
import type { PartitionName } from '@millrace/protocol/ids';
import type { EpochStart } from '../../model/tiering.js';
import type { StateTopic } from '../state-topic.js';

export interface Head {
  readonly kind: 'head';
  /** Only the leader of this epoch may change the remote log. */
  readonly leaderEpoch: number;
  /** The log start offset that clients see. */
  readonly start: number;
  /** Every record from `start` to here is in a stored segment. The next upload begins here. */
  readonly end: number;
  /** The latest leader epochs that begin below `end`. */
  readonly epochs: readonly EpochStart[];
}

export interface StoredSegment {
  readonly kind: 'stored';
  /** The offsets to serve from this segment. Its chunks may hold more, after an unclean election. */
  readonly base: number;
  readonly end: number;
  readonly size: number;
  readonly maxTimestamp: number;
  readonly uploadedMs: number;
  readonly indexSize: number;
  readonly indexCrc32: number;
}

export interface DiscardedSegment {
  readonly kind: 'discarded';
}

export type Entry = Head | { readonly kind: 'uploading' | 'detached' } | StoredSegment | DiscardedSegment;
export type Change = readonly [key: string, entry: Entry | null];
export type Segment = StoredSegment & { readonly key: string };
export type CatalogTopic = Pick<StateTopic<Entry>, 'sync' | 'update' | 'isLeader'>;

export interface RemoteLog {
  readonly key: string;
  readonly head: Head | undefined;
  /** In offset order. */
  readonly segments: readonly Segment[];
  readonly size: number;
  /** The keys of the segments that are being uploaded. */
  readonly uploads: ReadonlySet<string>;
  readonly detached: ReadonlySet<string>;
}

export function logKeyOf({ topicId, partition }: PartitionName): string {
  return `${topicId}/${partition}`;
}

class IndexedLog implements RemoteLog {
  readonly key: string;
  head: Head | undefined;
  readonly segments: Segment[] = [];
  size = 0;
  readonly uploads = new Set<string>();
  readonly detached = new Set<string>();

  constructor(key: string) {
    this.key = key;
  }

  get isEmpty(): boolean {
    return this.head === undefined && this.segments.length + this.uploads.size + this.detached.size === 0;
  }

  add(key: string, entry: Entry): void {
    if (entry.kind === 'head') this.head = entry;
    if (entry.kind === 'uploading') this.uploads.add(key);
    if (entry.kind === 'detached') this.detached.add(key);
    if (entry.kind !== 'stored') return;
    this.segments.splice(this.#indexOf(key), 0, { ...entry, key });
    this.size += entry.size;
  }

  remove(key: string, entry: Entry): void {
    if (entry.kind === 'head') this.head = undefined;
    if (entry.kind === 'uploading') this.uploads.delete(key);
    if (entry.kind === 'detached') this.detached.delete(key);
    if (entry.kind !== 'stored') return;
    this.segments.splice(this.#indexOf(key), 1);
    this.size -= entry.size;
  }

  /** Keys sort by base offset. */
  #indexOf(key: string): number {
    return firstIndex(this.segments, (segment) => segment.key >= key);
  }
}

/** Indexes the topic's entries by partition. */
export class Catalog {
  readonly #logs = new Map<string, IndexedLog>();
  readonly #discarded = new Map<string, DiscardedSegment>();

  get discarded(): ReadonlyMap<string, DiscardedSegment> {
    return this.#discarded;
  }

  logs(): readonly RemoteLog[] {
    return [...this.#logs.values()];
  }

  /** The result changes in place, and is current only until the next `await`. */
  logOf(name: PartitionName): RemoteLog {
    const key = logKeyOf(name);
    return this.#logs.get(key) ?? new IndexedLog(key);
  }

  apply(key: string, entry: Entry | undefined, previous: Entry | undefined): void {
    if (entry?.kind === 'discarded') this.#discarded.set(key, entry);
    else this.#discarded.delete(key);
    const logKey = key.split('/', 2).join('/');
    const log = this.#logs.get(logKey) ?? new IndexedLog(logKey);
    if (previous !== undefined) log.remove(key, previous);
    if (entry !== undefined) log.add(key, entry);
    if (log.isEmpty) this.#logs.delete(logKey);
    else this.#logs.set(logKey, log);
  }
}
