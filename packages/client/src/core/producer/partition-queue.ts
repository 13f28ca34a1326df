import { assert } from '@millrace/common/assert';
import { stampBatch } from '@millrace/protocol/records/batch-writer';
import type { CompressionName } from '@millrace/protocol/records/header';
import { codecUnavailable } from '../compression/codec.js';
import type { Context } from '../context.js';
import { toMillraceError } from '../errors.js';
import type { OpenBatch } from './open-batch.js';
import type { ProducerSettings } from './options.js';
import { deduplicationWindow, type Entry, PartitionSender, type ProducerIdentity, type Settled } from './partition-sender.js';

// The producer's pipeline for one partition. Records are appended to the open batch. Closing it compresses it, which is
// asynchronous, and then hands it to the sender (partition-sender.ts) in the original order. The sender assigns sequence numbers
// and decides on retries, and the dispatcher (dispatch.ts) does the I/O.
//
// An identity is a producer id with its epoch. A batch is settled once it is acknowledged or has failed for good.

/** The batches of one partition: the open batch, those being compressed, and those handed to the sender. */
export class PartitionQueue {
  readonly topic: string;
  readonly partition: number;
  readonly sender: PartitionSender<OpenBatch>;
  open: OpenBatch | undefined;
  attempts = 0;
  isRequestingIdentity = false;
  hasHadIdentity = false;
  readonly #context: Context;
  readonly #compression: CompressionName;
  /** Resolves once all closed batches have been handed to the sender, in order. */
  #compressionTail: Promise<void> | undefined;
  #compressing: OpenBatch[] = [];
  /** The identity of the last transaction that wrote to this partition. */
  #transactionIdentity: ProducerIdentity | undefined;

  constructor(topic: string, partition: number, context: Context, settings: ProducerSettings) {
    this.topic = topic;
    this.partition = partition;
    this.#context = context;
    this.#compression = settings.compression;
    // Without sequence numbers, retries preserve order only if one batch is in flight at a time.
    const maxInFlight = settings.isIdempotent || settings.acks === 'none' ? deduplicationWindow : 1;
    const canRetry = settings.acks !== 'none';
    this.sender = new PartitionSender({ isIdempotent: settings.isIdempotent, canRetry, maxInFlight });
  }

  /** Whether any closed batch is still unsettled. */
  get isBusy(): boolean {
    return this.#compressing.length > 0 || !this.sender.isEmpty;
  }

  /** Closes the open batch. Calls `onReady` when it can be sent, or `onFailed` if compression fails. */
  close(mayCompress: boolean, onReady: () => void, onFailed: (settled: readonly Settled<OpenBatch>[]) => void): void {
    const batch = this.open;
    if (batch === undefined) return;
    this.open = undefined;
    // An uncompressed batch must not overtake one that is still being compressed.
    if (this.#compression === 'none' || (!mayCompress && this.#compressing.length === 0)) {
      batch.bytes = batch.writer.finish();
      this.sender.push(batch);
      onReady();
      return;
    }
    this.#compressing.push(batch);
    const previous = this.#compressionTail;
    this.#compressionTail = this.#compress(batch, previous).then(onReady, (error: unknown) => {
      // A batch that expired or was abandoned has failed already.
      if (!this.#compressing.includes(batch)) return;
      this.#compressing = this.#compressing.filter((other) => other !== batch);
      onFailed([{ batch, error: toMillraceError(error) }]);
    });
  }

  async #compress(batch: OpenBatch, previous: Promise<void> | undefined): Promise<void> {
    const name = this.#compression;
    if (name === 'none') return;
    const compressed = this.#context.codecs.compress(name, batch.writer.records());
    compressed.catch(() => undefined);
    await previous;
    const records = await compressed;
    // The batch was abandoned during compression.
    if (!this.#compressing.includes(batch)) return;
    batch.bytes = batch.writer.finish(name, records);
    this.#compressing = this.#compressing.filter((other) => other !== batch);
    this.sender.push(batch);
  }

  /** Fails the batches that are past their deadline and still wait for the codec. */
  expireCompressing(now: number): readonly Settled<OpenBatch>[] {
    const expired = this.#compressing.filter(({ deadline }) => deadline <= now);
    this.#compressing = this.#compressing.filter(({ deadline }) => deadline > now);
    // Later batches must not wait for a codec call that may never return.
    if (this.#compressing.length === 0) this.#compressionTail = undefined;
    const reason = 'it was not ready within deliveryTimeoutMs';
    return expired.map((batch) => ({ batch, error: codecUnavailable(this.#compression, reason) }));
  }

  /** Restarts the sequence numbers if `identity` belongs to a new transaction. */
  joinTransaction(identity: ProducerIdentity): void {
    if (this.#transactionIdentity === identity) return;
    this.#transactionIdentity = identity;
    this.sender.setIdentity(identity);
  }

  /** Stamps the batch with the producer id and sequence assigned by the sender, and returns its bytes. */
  stampedBytes({ batch, identity, sequence }: Entry<OpenBatch>): Uint8Array {
    const { bytes } = batch;
    assert(bytes !== undefined, 'a batch was sent before it was closed');
    const sequenced =
      identity === undefined || sequence === undefined
        ? undefined
        : { producerId: identity.producerId, producerEpoch: identity.producerEpoch, baseSequence: sequence };
    stampBatch(bytes, this.#context.crc32c, sequenced, this.#transactionIdentity !== undefined);
    return bytes;
  }

  /** Removes and returns all batches that have not been handed to the sender. */
  abandon(): readonly OpenBatch[] {
    const batches = [...this.#compressing, ...(this.open === undefined ? [] : [this.open])];
    this.#compressing = [];
    this.open = undefined;
    return batches;
  }
}
