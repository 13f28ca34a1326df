import type { ExitReason } from '../../model/exit-codes.js';
import type { TopicId } from '../../model/ids.js';
import type { Clock } from '../../model/ports.js';
import { emptyImage, type Image } from '../metadata/image.js';
import { decodeRecords, encodeRecords } from '../metadata/records/record.js';
import { type Delta, reduce } from '../metadata/reducer.js';
import { snapshotRecords } from '../metadata/snapshot.js';
import { type MetadataLog, RaftHost } from './host.js';

export interface MetadataReplicaEvents {
  /** An entry or a snapshot has been applied. It must not call into Raft. */
  onDelta(delta: Delta): void;
  /** See `RaftEvents.onProgress`. */
  onProgress(): void;
  send(to: number, message: Uint8Array): void;
  onFatal(reason: ExitReason, message: string): void;
}

/** Delay between an append and writing the journal's commit marker. */
const commitMarkerDelayMs = 100;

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
      replace: (content) => this.#apply(emptyImage, content, this.#image.topics.keys()),
      apply: (content) => this.#apply(this.#image, content, []),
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

  close(): void {
    this.#cancelCommitMarker?.();
    this.raft.close();
  }

  /** `replaced` are the topics that a snapshot may have dropped without a record of its own. */
  #apply(base: Image, content: Uint8Array, replaced: Iterable<TopicId>): void {
    const records = decodeRecords(content);
    if (!records.ok) {
      this.#fatal(records.error.reason === 'newer' ? 'failed' : 'corruption', records.error.message);
      return;
    }
    const reduced = reduce(base, records.value);
    if (!reduced.ok) {
      this.#fatal('corruption', `the metadata log is inconsistent: ${reduced.error}`);
      return;
    }
    const before = this.#image;
    this.#image = reduced.value.after;
    this.#events.onDelta({ before, after: this.#image, touched: new Set([...replaced, ...reduced.value.touched]) });
  }

  #writeCommitMarkerSoon(): void {
    this.#cancelCommitMarker ??= this.#clock.after(commitMarkerDelayMs, () => {
      this.#cancelCommitMarker = undefined;
      this.raft.writeCommitMarker();
    });
  }

  #fatal(reason: ExitReason, message: string): void {
    this.raft.stop();
    this.#events.onFatal(reason, message);
  }
}
