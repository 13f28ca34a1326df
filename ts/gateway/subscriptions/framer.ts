import { topicIdBytes } from '@millrace/protocol/ids';
import { pushFrame } from '@millrace/protocol/proto/messages';
import type { Batches, PartitionOffsets, TopicRoute } from '../../model/ports.js';
import type { RoutedPartition } from '../partitions/routing.js';
import type { Frame } from '../sockets/frame.js';

/** Re-reads the same batches into a private buffer. Passes `undefined` if they no longer exist. */
export type Reread = (routed: RoutedPartition, batches: Batches, done: (bytes: Uint8Array | undefined) => void) => void;

const idBytesOf = ({ topicId }: TopicRoute) => topicIdBytes(topicId);

/** Builds Push messages by prepending a header to stored batches, without copying the batches. */
export class Framer {
  readonly #reread: Reread;
  readonly #ids = new WeakMap<TopicRoute, Uint8Array>();

  constructor(reread: Reread) {
    this.#reread = reread;
  }

  /** Builds the Push message for these batches. It is tagged if it has a subscription id. */
  push(routed: RoutedPartition, batches: Batches, ends: Pick<PartitionOffsets, 'highWatermark'>, subscriptionId = 0): Frame {
    const { base: baseOffset, next: nextOffset, leaderEpoch, size, file: chunk } = batches;
    const { topic, route } = routed;
    // A read can return batches beyond the high watermark that the shard reported last.
    const highWatermark = Math.max(ends.highWatermark, nextOffset);
    const topicId = this.#ids.getOrInsertComputed(topic, idBytesOf);
    const fields = { topicId, partition: route.partition, baseOffset, nextOffset, leaderEpoch, highWatermark };
    const frame = withBatches(
      pushFrame(subscriptionId === 0 ? fields : Object.assign(fields, { subscriptionId }), size),
      batches,
    );
    if (chunk === undefined) return frame;
    return { ...frame, file: { chunk, reread: (done) => this.#reread(routed, batches, done) } };
  }
}

export function withBatches(header: Uint8Array, { parts, size }: Batches): Frame {
  return { parts: [header, ...parts], size: header.length + size };
}
