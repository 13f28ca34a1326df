import type { ReadEpoch } from '@millrace/protocol/offset';
import { type ConsumerStart, isPosition, type Position } from './positions.js';
import type { Sampler } from './sampler.js';

// A consumer subscribes to a topic, and the node sends it pushes (messages with record batches), which wait in a buffer until the
// application reads them. So a partition has two positions: records may be received up to offset 500 and delivered up to 420. A
// reconnect resumes at 500, and the application's position is 420. `TopicReader` (topic-reader.ts) owns these objects.

/** A consumer's state for one partition: how far records have been received, and how far they have been delivered. */
export class PartitionReader {
  readonly topic: string;
  readonly partition: number;
  /** The start position, used until it has been resolved to an offset. */
  from: ConsumerStart = 'beginning';
  /** The position after the last received batch. A new subscription resumes here. */
  received: Position | undefined;
  /** The last leader epochs before `received`. */
  epochs: readonly ReadEpoch[] = [];
  /** The position after the last record returned to the application. */
  delivered: Position | undefined;
  /** Incremented by every seek. */
  generation = 0;
  /** The generation for which the current subscription was requested. */
  subscribedGeneration = 0;
  /** The consumer's group has taken the partition away. The reader is kept, so that its generation identifies late pushes. */
  isRemoved = false;
  /** With `sampleMs`, this is set by the first subscribe response, and again after a seek. */
  sampler: Sampler | undefined;

  constructor(topic: string, partition: number, at: ConsumerStart | Position) {
    this.topic = topic;
    this.partition = partition;
    this.moveTo(at);
  }

  moveTo(at: ConsumerStart | Position): void {
    const position = isPosition(at) ? at : undefined;
    this.received = position;
    this.epochs = [];
    this.delivered = position;
    if (!isPosition(at)) this.from = at;
  }

  /** Whether a seek has invalidated the current subscription. Its pushes are ignored until it is replaced. */
  get isStale(): boolean {
    return this.subscribedGeneration !== this.generation;
  }
}
