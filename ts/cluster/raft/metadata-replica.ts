// Turns the Raft log into metadata. host.ts delivers committed entries and snapshots as bytes. This file decodes them, applies
// them to the *image* (the cluster's metadata in memory), and reports each change to the control plane as a `Delta`. An entry
// that cannot be decoded or applied stops the node, which would otherwise disagree with the others.

import type { Clock } from '@millrace/common/clock';
import { failed, ok, type Result } from '@millrace/common/result';
import type { TopicId } from '@millrace/protocol/ids';
import type { ExitReason } from '../../model/exit-codes.js';
import type { LogEntry, LogPosition } from '../../native/raft.js';
import { emptyImage, type Image } from '../metadata/image.js';
import { decodeRecords, encodeRecords, type MetadataRecord } from '../metadata/records/record.js';
import { type Delta, reduce } from '../metadata/reducer.js';
import { snapshotRecords } from '../metadata/snapshot.js';
import { type MetadataLog, RaftHost } from './host.js';

export interface MetadataReplicaEvents {
  /** The entry at `index` has been applied, or a snapshot if that is undefined. The handler must not call into Raft. */
  onDelta(delta: Delta, index: number | undefined): void;
  /** See `RaftEvents.onProgress`. */
  onProgress(): void;
  send(to: number, message: Uint8Array): void;
  onFatal(reason: ExitReason, message: string): void;
}

/** Delay between an append and writing the journal's commit marker. */
const commitMarkerDelayMs = 100;

interface Unreadable {
  readonly reason: ExitReason;
  readonly message: string;
}

function reduceContent(base: Image, content: Uint8Array): Result<Delta, Unreadable> {
  const records = decodeRecords(content);
  if (!records.ok)
    return failed({ reason: records.error.reason === 'newer' ? 'failed' : 'corruption', message: records.error.message });
  const reduced = reduce(base, records.value);
  return reduced.ok ? reduced : failed({ reason: 'corruption', message: `the metadata log is inconsistent: ${reduced.error}` });
}

export interface StoredMetadata {
  readonly image: Image;
  readonly position: LogPosition;
}

/** Reduces a whole log, also the entries that are not known to be committed. The stored commit index lags, so they may be. */
export function reduceStored(log: readonly LogEntry[]): Result<StoredMetadata, Unreadable> {
  const reduced = reduceContent(emptyImage, Buffer.concat(log.map(({ content }) => content)));
  const { index = 0, quorumEpoch = 0 } = log.at(-1) ?? {};
  return reduced.ok ? ok({ image: reduced.value.after, position: { index, quorumEpoch } }) : reduced;
}

/** This node's copy of the metadata log, and the image that its committed entries reduce to. */
export class MetadataReplica {
  readonly raft: RaftHost;
  readonly #clock: Clock;
  readonly #events: MetadataReplicaEvents;
  #image: Image = emptyImage;
  #cancelCommitMarker: (() => void) | undefined;

  constructor(log: MetadataLog, clock: Clock, events: MetadataReplicaEvents) {
    this.#clock = clock;
    this.#events = events;
    this.raft = new RaftHost(log, {
      replace: (content) => this.#apply(emptyImage, content, this.#image.topics.keys(), undefined),
      apply: (content) => this.#apply(this.#image, content, [], this.raft.appliedIndex),
      takeSnapshot: () => encodeRecords(snapshotRecords(this.#image)),
      send: (to, message) => events.send(to, message),
      onProgress: () => events.onProgress(),
      onAppended: () => this.#writeCommitMarkerSoon(),
      // A full disk has a code of its own, because systemd must restart the node after it.
      fail: ({ code, message }) => events.onFatal(code === 'io' ? 'diskOffline' : 'failed', message),
    });
  }

  get image(): Image {
    return this.#image;
  }

  /** See `reduceStored`. A log that cannot be read stops the node. */
  readStored(): StoredMetadata | undefined {
    const stored = reduceStored(this.raft.stored());
    if (!stored.ok) this.#fatal(stored.error);
    return stored.ok ? stored.value : undefined;
  }

  /** Replaces the log with the snapshot of a new cluster. Returns false if that has failed, which stops the node. */
  foundWith(records: readonly MetadataRecord[]): boolean {
    const content = encodeRecords(records);
    const check = reduceContent(emptyImage, content);
    if (check.ok) this.raft.foundWith(content);
    else this.#fatal(check.error);
    return !this.raft.isStopped;
  }

  close(): void {
    this.#cancelCommitMarker?.();
    this.raft.close();
  }

  /** `replaced` are the topics that a snapshot may have dropped without a record of its own. */
  #apply(base: Image, content: Uint8Array, replaced: Iterable<TopicId>, index: number | undefined): void {
    const reduced = reduceContent(base, content);
    if (!reduced.ok) {
      this.#fatal(reduced.error);
      return;
    }
    const before = this.#image;
    this.#image = reduced.value.after;
    this.#events.onDelta({ before, after: this.#image, touched: new Set([...replaced, ...reduced.value.touched]) }, index);
  }

  #writeCommitMarkerSoon(): void {
    this.#cancelCommitMarker ??= this.#clock.after(commitMarkerDelayMs, () => {
      this.#cancelCommitMarker = undefined;
      this.raft.writeCommitMarker();
    });
  }

  #fatal({ reason, message }: Unreadable): void {
    this.raft.stop();
    this.#events.onFatal(reason, message);
  }
}
