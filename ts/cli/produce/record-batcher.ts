import { BatchWriter, MillraceError, maxRecordSize, type Producer, partitionForKey } from '@millrace/client';
import { InputError } from '../input.js';

export type OutgoingHeaders = readonly { readonly name: Uint8Array; readonly value: Uint8Array | null }[];

/** Linger time. It is short so that interactively typed lines appear promptly. */
const lingerMs = 5;

export interface RecordBatcherOptions {
  readonly topic: string;
  readonly partitions: number;
  readonly batchSizeMax: number;
  /** Called when the producer rejects a batch. */
  readonly onRejected: (error: MillraceError, count: number) => void;
}

/**
 * Builds one batch per partition directly from the input bytes and passes full batches to the producer. Keyless records
 * stick to one partition until its batch is sent, then move to the next.
 */
export class RecordBatcher {
  readonly #producer: Producer;
  readonly #options: RecordBatcherOptions;
  /** The open batch of each partition, if it has one. */
  readonly #batches: (BatchWriter | undefined)[];
  /** The partition that currently receives keyless records. */
  #stickyPartition: number;
  #now = Date.now();
  #backpressure: Promise<void> | undefined;
  #timer: NodeJS.Timeout | undefined;

  constructor(producer: Producer, options: RecordBatcherOptions) {
    this.#producer = producer;
    this.#options = options;
    this.#batches = Array.from({ length: options.partitions }, () => undefined);
    this.#stickyPartition = Math.floor(Math.random() * options.partitions);
  }

  get partitions(): number {
    return this.#batches.length;
  }

  /** Called for each input chunk. Sets the default timestamp for its records. */
  startChunk(): void {
    this.#now = Date.now();
  }

  /** Adds a record whose value is a range of `bytes`. */
  put(
    partition: number | undefined,
    key: Uint8Array | null,
    bytes: Uint8Array,
    from: number,
    end: number,
    headers: OutgoingHeaders,
    timestamp = this.#now,
  ): void {
    this.#batch(partition, end - from, key, headers).appendPart(timestamp, key, bytes, from, end, headers);
  }

  /** Adds a record with a null value (a tombstone). */
  putTombstone(partition: number | undefined, key: Uint8Array | null, headers: OutgoingHeaders, timestamp = this.#now): void {
    this.#batch(partition, 0, key, headers).append(timestamp, key, null, headers);
  }

  /** Returns a promise to await before the next chunk if the producer's buffer is full. */
  backpressure(): Promise<void> | undefined {
    const backpressure = this.#backpressure;
    this.#backpressure = undefined;
    return backpressure;
  }

  /** Sends all open batches. */
  flush(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    for (let partition = 0; partition < this.#batches.length; partition++) this.#send(partition);
  }

  #batch(requested: number | undefined, valueSize: number, key: Uint8Array | null, headers: OutgoingHeaders): BatchWriter {
    const size = valueSize + maxRecordSize(key, null, headers);
    const partition = requested ?? (key === null ? this.#stickyPartition : partitionForKey(key, this.#batches.length));
    const open = this.#batches[partition];
    if (open !== undefined && open.size + size <= this.#options.batchSizeMax) return open;
    this.#send(partition);
    return this.#open(requested === undefined && key === null ? this.#stickyPartition : partition);
  }

  #open(partition: number): BatchWriter {
    this.#send(partition);
    const batch = new BatchWriter();
    this.#batches[partition] = batch;
    this.#timer ??= setTimeout(() => this.flush(), lingerMs);
    return batch;
  }

  #send(partition: number): void {
    const batch = this.#batches[partition];
    if (batch === undefined) return;
    this.#batches[partition] = undefined;
    if (partition === this.#stickyPartition) this.#stickyPartition = (this.#stickyPartition + 1) % this.#batches.length;
    try {
      this.#backpressure = this.#producer.writeBatch(this.#options.topic, partition, batch) ?? this.#backpressure;
    } catch (error) {
      if (!(error instanceof MillraceError)) throw error;
      this.#options.onRejected(error, batch.count);
    }
  }
}

export function checkPartition(partition: number, partitions: number, line: number): number {
  if (partition < partitions) return partition;
  throw new InputError(`line ${line}: the topic has no partition ${partition} (partition count: ${partitions})`);
}
