// The fetch loop of a mirror, which copies topics from another Kafka cluster, the source. One loop serves all partitions that
// have the same leader there.
//
// Each partition has a copier, which queues its writes (partition-copier.ts), and a cursor, which holds its position (cursor.ts).
// An attachment ties the two to one source leader. Before its first fetch, an attachment is validated: the leader's log start and
// leader epochs must show that its log still continues the copy. The loop does not wait for the writes. It leaves a partition out
// of the next fetch if too many of its writes are queued.

import { sleep } from '@millrace/common/async';
import { partitionKey } from '@millrace/protocol/ids';
import type { SourceConnection } from '../../../kafka-client/connection.js';
import { recycle } from '../../../kafka-client/frame-reader.js';
import type { MirrorPorts } from '../ports.js';
import { epochEnds, fetchPartitions, offsetsAtBroker, resultFor } from '../source/logs.js';
import type { Attachment } from './partition-copier.js';

/** No fetch starts while the responses that are being written add up to this. */
const bufferedSizeMax = 64 * 2 ** 20;
/**
 * The longest time for which the source may hold a fetch that finds no records. It is short because each response proves that the
 * local partitions are current. Clients that follow a mirrored topic live are told that their data is stale 2 s after the last
 * such fetch was sent.
 */
const idleWaitMs = 250;
/** The wait of a fetch that leaves out partitions whose writes are behind, so that they are soon included again. */
const busyWaitMs = 20;
/** After a response smaller than this, the loop pauses for `lingerMs`, so that more records share one local write. */
const lingerBelowSize = 128 * 1024;
/**
 * A link copies the log as it is, with its transaction markers. An aggregate produces the committed records anew, in
 * transactions.
 */
const modes = {
  link: { isolation: 'read_uncommitted', lingerMs: 5 },
  aggregate: { isolation: 'read_committed', lingerMs: 100 },
} as const;

const isCurrent = (attachment: Attachment) => attachment.copier.attachment === attachment;

function requestOf({ copier, cursor, leaderEpoch }: Attachment) {
  const { topic, partition, copy } = copier.target;
  return { topic, partition, topicId: copy.sourceTopicId, currentLeaderEpoch: leaderEpoch, fetchOffset: cursor.fetchOffset };
}

/**
 * Fetches a mirror's partitions from one source broker. It ends with its connection, so a restarted broker is validated again.
 */
export class BrokerFetcher {
  readonly #ports: MirrorPorts;
  readonly #connection: SourceConnection;
  #attachments: Attachment[];
  #bufferedSize = 0;
  #wakeUp = Promise.withResolvers<void>();

  constructor(ports: MirrorPorts, first: Attachment) {
    this.#ports = ports;
    this.#connection = ports.source.connect(first.broker);
    this.#attachments = [first];
    queueMicrotask(() => void this.#run());
  }

  /**
   * Whether this fetcher is connected and still has a partition. Otherwise it must not be reused. Say its broker lost power, and
   * all leaders moved away. The unanswered fetch then blocks this fetcher for a minute, even if the broker has restarted.
   */
  get isInUse(): boolean {
    return !this.#connection.isClosed && this.#attachments.some(isCurrent);
  }

  add(attachment: Attachment): void {
    this.#attachments.push(attachment);
    this.#wakeUp.resolve();
  }

  close(): void {
    this.#connection.close();
  }

  async #run(): Promise<void> {
    try {
      while (this.#attachments.length > 0) {
        await this.#validate(this.#attachments.filter(({ isValidated }) => !isValidated));
        await this.#fetch();
        this.#attachments = this.#attachments.filter(isCurrent);
      }
    } catch (error) {
      for (const { copier } of this.#attachments.filter(isCurrent)) copier.fail(error);
    }
    this.close();
  }

  async #validate(attachments: readonly Attachment[]): Promise<void> {
    if (attachments.length === 0) return;
    const withEpoch = attachments.flatMap((attachment) => {
      const { leaderEpoch } = attachment.cursor.position;
      return leaderEpoch === undefined ? [] : [{ ...requestOf(attachment), leaderEpoch }];
    });
    const ends = await epochEnds(this.#connection, withEpoch);
    const starts = await offsetsAtBroker(this.#connection, attachments.map(requestOf), 'start');
    forEachCurrent(attachments, (attachment) => {
      const { cursor, copier } = attachment;
      const epochEnd = cursor.position.leaderEpoch === undefined ? undefined : resultFor(ends, copier.target);
      cursor.validate(resultFor(starts, copier.target), epochEnd);
      attachment.isValidated = true;
    });
  }

  async #fetch(): Promise<void> {
    const validated = this.#attachments.filter((each) => each.isValidated && isCurrent(each));
    if (validated.length === 0) return;
    const ready = validated.filter(({ copier }) => copier.canFetch);
    if (ready.length === 0 || this.#bufferedSize >= bufferedSizeMax) {
      this.#wakeUp = Promise.withResolvers<void>();
      return this.#wakeUp.promise;
    }
    const { isolation, lingerMs } = modes[this.#ports.mirror.mode];
    const waitMs = ready.length < this.#attachments.length ? busyWaitMs : idleWaitMs;
    const sentMs = this.#ports.clock.monotonicMs();
    const response = await fetchPartitions(this.#connection, ready.map(requestOf), isolation, waitMs);
    const writes: unknown[] = [];
    const served = new Set<Attachment>();
    forEachCurrent(ready, (attachment) => {
      const fetched = response.get(partitionKey(attachment.copier.target));
      // A broker that throttles a fetch returns no partitions.
      if (fetched === undefined) return;
      const { fetchOffset } = attachment.cursor;
      writes.push(attachment.copier.receive(attachment, fetched, sentMs)?.then(() => this.#wakeUp.resolve()));
      const end = isolation === 'read_committed' ? fetched.lastStableOffset : fetched.highWatermark;
      if (attachment.cursor.fetchOffset > fetchOffset || fetchOffset >= end) served.add(attachment);
    });
    // A broker fills its response in the order of the request, and returns an oversized batch only as the first. The
    // partitions that had records but got none therefore lead the next request.
    this.#attachments = [...this.#attachments.filter((each) => !served.has(each)), ...served];
    const buffer = [...response.values()].find(({ records }) => records?.length)?.records?.buffer;
    if (buffer !== undefined) void this.#holdUntilWritten(buffer, writes);
    if ((buffer?.byteLength ?? 0) < lingerBelowSize) await sleep(this.#ports.clock, lingerMs);
  }

  /** The partitions of a response share one buffer, which is reused after the last write. */
  async #holdUntilWritten(buffer: ArrayBufferLike, writes: readonly unknown[]): Promise<void> {
    this.#bufferedSize += buffer.byteLength;
    await Promise.all(writes);
    this.#bufferedSize -= buffer.byteLength;
    recycle(buffer);
    this.#wakeUp.resolve();
  }
}

/** An error fails only its own partition. */
function forEachCurrent(attachments: readonly Attachment[], handle: (attachment: Attachment) => void): void {
  for (const attachment of attachments.filter(isCurrent)) {
    try {
      handle(attachment);
    } catch (error) {
      attachment.copier.fail(error);
    }
  }
}
