// Copies one partition of a *mirror*, which copies topics from another Kafka cluster, the *source*. It runs on the node that
// leads the local partition, *the copy*. mirror-copier.ts opens and attaches it, and broker-fetcher.ts passes it each fetch.
//
// The *cursor* (cursor.ts) has the next source offset to fetch. The *sink* writes batches here, and tells `open` how far the
// stored ones reach. The sink of a *link* keeps the source's offsets, and that of an *aggregate* produces the records anew.
//
// ```
//   no cursor ── open ──► cursor ── attach ──► attached to a source leader
//       ▲                   ▲                       │          │
//       │                   └─ the source failed ───┘          │
//       └───────────────────── a write failed ─────────────────┘
// ```
//
// Writes are queued, so the cursor runs ahead of what is stored. When a write fails, the later ones and the cursor are dropped,
// and `open` starts again from what is stored.
//
// A fetch also shows how current the copy is. Say one that was sent at 12:00:00 reports that the source ends at offset 900. Once
// the copy has stored up to 900, it has every write from before 12:00:00. `markCopied` reports that time to the node, which tells
// clients that follow the topic live how far behind they are.

import { backoffMs } from '@millrace/common/async';
import type { TopicId } from '@millrace/protocol/ids';
import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import { leaderOf, type SourceLeader, type SourceMetadata } from '../../../kafka-client/cluster.js';
import { checkCode } from '../../../kafka-client/connection.js';
import { messageOf, type Stop, StopError } from '../errors.js';
import type { MirrorPorts } from '../ports.js';
import type { FetchedPartition } from '../source/logs.js';
import { type CopiedPartition, keys } from '../store.js';
import { AggregateSink } from './aggregate-sink.js';
import { type Accepted, Cursor, type Sink } from './cursor.js';
import { LinkSink } from './link-sink.js';

/** A partition's time with one source leader. A response is used only while this is still `copier.attachment`. */
export interface Attachment extends SourceLeader {
  readonly copier: PartitionCopier;
  readonly cursor: Cursor;
  isValidated: boolean;
}

interface SourceEnd {
  readonly offset: number;
  readonly sentMs: number;
}

const backoff = { initialMs: 100, maxMs: 3_000 };
const queuedWritesMax = 3;

export class PartitionCopier {
  readonly target: CopiedPartition;
  attachment: Attachment | undefined;
  /** The last error, until copying succeeds again. */
  problem: string | undefined;
  /** The lag at the last fetch. Undefined before the first fetch, and after a failure. */
  lag: number | undefined;
  /** The source's topic has more partitions than the copy, which is therefore not current. */
  lacksPartitions = false;
  readonly #ports: MirrorPorts;
  readonly #sink: Sink;
  /**
   * How often an operator had moved the partition's position when this copier was created. After another move, its errors are
   * outdated.
   */
  readonly #restartCount: number | undefined;
  readonly #onCopied: (size: number) => void;
  #cursor: Cursor | undefined;
  #storedOffset = 0;
  /**
   * The source's end at an earlier fetch, which the copy has not reached yet. Under steady load the copy may never reach the end
   * that the newest fetch reports, so `#markCopied` also checks this older one.
   */
  #unreached: SourceEnd | undefined;
  #queue: Promise<void> = Promise.resolve();
  #queuedCount = 0;
  #failuresCount = 0;
  #retryAtMs = 0;
  #isClosed = false;

  constructor(ports: MirrorPorts, target: CopiedPartition, onCopied: (size: number) => void) {
    this.#ports = ports;
    this.target = target;
    this.#onCopied = onCopied;
    this.#restartCount = ports.store.partition(target).restart?.count;
    this.#sink = ports.mirror.mode === 'link' ? new LinkSink(ports, target) : new AggregateSink(ports, target);
  }

  get canFetch(): boolean {
    return this.#queuedCount < queuedWritesMax;
  }

  get needsOpening(): boolean {
    return this.#isDue && this.#cursor === undefined && this.#queuedCount === 0;
  }

  /**
   * Whether the copier should be attached to a source leader now. It must not be while its write queue is full. The new leader's
   * fetch loop would sleep until one of its own writes ends, and the queued ones came from the previous loop.
   */
  get needsLeader(): boolean {
    return this.#isDue && this.canFetch && this.#cursor !== undefined && this.attachment === undefined;
  }

  open(): Promise<void> {
    return this.#enqueue(async () => {
      const position = await this.#sink.open();
      this.#storedOffset = position.offset;
      this.#cursor = new Cursor(position);
    });
  }

  /** Throws if the metadata has no usable leader. */
  attach(metadata: SourceMetadata): Attachment | undefined {
    const cursor = this.#cursor;
    if (cursor === undefined || this.#isClosed) return undefined;
    const { sourceTopicId, topic } = this.target.copy;
    const topicId = metadata.topics.get(topic)?.topicId;
    if (sourceTopicId !== undefined && topicId !== undefined && topicId !== sourceTopicId)
      throw new StopError('recreated', 'the source topic was deleted and recreated, so its offsets no longer match the copy');
    this.attachment = { ...leaderOf(metadata, this.target), copier: this, cursor, isValidated: false };
    return this.attachment;
  }

  /** Returns true if the metadata shows a later leader than the attached one. */
  detachIfReplaced(metadata: SourceMetadata): boolean {
    const leader = metadata.topics.get(this.target.topic)?.leaders.get(this.target.partition);
    const isReplaced = this.attachment !== undefined && (leader?.leaderEpoch ?? -1) > this.attachment.leaderEpoch;
    if (isReplaced) this.attachment = undefined;
    return isReplaced;
  }

  /** Queues the write of a fetched partition, and resolves when that has ended. Throws if the fetch has failed. */
  receive({ cursor }: Attachment, fetched: FetchedPartition, sentMs: number): Promise<void> | undefined {
    if (fetched.errorCode === kafkaErrors.OFFSET_OUT_OF_RANGE.code) cursor.markOutOfRange();
    checkCode('Fetch', fetched.errorCode);
    this.lag = Math.max(0, fetched.highWatermark - this.#storedOffset);
    const accepted = cursor.accept(fetched.records ?? new Uint8Array(0), fetched.highWatermark);
    if (accepted === undefined || (accepted.batches.length === 0 && this.#queuedCount > 0)) return undefined;
    return this.#enqueue(async () => {
      if (this.#cursor !== cursor || this.#isClosed) return;
      await this.#write(accepted, fetched);
      if (this.#ports.mirror.mode === 'link' && !this.lacksPartitions)
        this.#markCopied({ offset: fetched.highWatermark, sentMs });
    });
  }

  /** Detaches from the source's leader, to try again after a delay or to stop. */
  fail(error: unknown): void {
    this.attachment = undefined;
    this.lag = undefined;
    this.problem = messageOf(error);
    this.#retryAtMs = this.#ports.clock.monotonicMs() + backoffMs(backoff, this.#failuresCount++);
    // A `StopError` means that retrying cannot help, as after a truncation of the source. The partition then waits for an
    // operator.
    if (!(error instanceof StopError) || this.#isClosed) return;
    this.#cursor = undefined;
    void this.#enqueue(() => this.#saveStop(error.stop));
  }

  /** Resolves when no write is in flight. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.attachment = undefined;
    await this.#queue;
    this.#sink.close();
  }

  get #isDue(): boolean {
    return this.#ports.clock.monotonicMs() >= this.#retryAtMs;
  }

  async #write(accepted: Accepted, fetched: FetchedPartition): Promise<void> {
    await this.#sink.write(accepted, fetched);
    this.#onCopied(accepted.batches.length);
    this.#storedOffset = accepted.next.offset;
    if (this.attachment === undefined) return;
    this.lag = Math.max(0, fetched.highWatermark - this.#storedOffset);
    this.problem = undefined;
    this.#failuresCount = 0;
  }

  #markCopied(newest: SourceEnd): void {
    const { copy, partition } = this.target;
    const reached = [newest, this.#unreached].find((end) => end !== undefined && end.offset <= this.#storedOffset);
    if (reached !== undefined) this.#ports.markCopied({ topicId: copy.topicId as TopicId, partition }, reached.sentMs);
    if (reached !== undefined || this.#unreached === undefined) this.#unreached = reached === newest ? undefined : newest;
  }

  #enqueue(task: () => Promise<void>): Promise<void> {
    this.#queuedCount++;
    this.#queue = this.#queue
      .then(task)
      .catch((error: unknown) => {
        this.#cursor = undefined;
        this.fail(error);
      })
      .finally(() => this.#queuedCount--);
    return this.#queue;
  }

  async #saveStop(stop: Stop): Promise<void> {
    const { store, mirror, log } = this.#ports;
    const { topic, partition } = this.target;
    log.error({ mirror: mirror.name, topic, partition }, `mirroring has stopped: ${stop.message}; see millrace mirror status`);
    await store.update(() => {
      const state = store.partition(this.target);
      return state.restart?.count === this.#restartCount ? [[keys.partition(this.target), { ...state, stop }]] : [];
    });
    this.problem = undefined;
  }
}
