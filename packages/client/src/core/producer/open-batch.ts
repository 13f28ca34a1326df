import { BatchWriter } from '@millrace/protocol/records/batch-writer';
import { BatchHeader } from '@millrace/protocol/records/header';
import { type BatchRecord, recordAt } from '@millrace/protocol/records/iterate';
import { RecordScan } from '@millrace/protocol/records/scan';
import { decodeHeaders } from '../consumer/batch.js';
import type { MillraceError } from '../errors.js';
import type { DeliveryObserver, RecordMetadata } from '../record.js';
import type { SerializedRecord } from '../serde.js';
import type { SentBatch } from './partition-sender.js';

/**
 * Waits for the outcome of one record of a batch. It is the promise that `send` returned, or an observer, such as a tracing span.
 */
interface Waiter extends DeliveryObserver {
  readonly index: number;
  readonly timestamp: number;
  readonly isObserver?: true;
}

/** The acknowledgement of a whole batch. */
export interface BatchMetadata extends Omit<RecordMetadata, 'offset' | 'timestamp'> {
  readonly baseOffset: number | undefined;
  readonly count: number;
  readonly appendTimeMs: number | undefined;
}

/**
 * A producer batch, from its first record until its acknowledgement. Records are appended while it is open. Once closed, it
 * is compressed and sent, possibly more than once.
 */
export class OpenBatch implements SentBatch {
  readonly writer: BatchWriter;
  readonly openedAt: number;
  deadline: number;
  /**
   * The encoded batch, restamped whenever the producer id changes. Undefined until the batch is closed and, if configured,
   * compressed.
   */
  bytes: Uint8Array | undefined;
  /** Bytes of the producer's buffer reserved for this batch. */
  reserved = 0;
  /** The topic's partition count when the batch was opened. */
  partitionsCount = 0;
  #waiters: Waiter[] = [];

  constructor(openedAt: number, deadline: number, writer = new BatchWriter()) {
    this.writer = writer;
    this.openedAt = openedAt;
    this.deadline = deadline;
  }

  get count(): number {
    return this.writer.count;
  }

  /** Returns a promise for the delivery of the most recently appended record. */
  awaitDelivery(timestamp: number): Promise<RecordMetadata> {
    return new Promise((resolve, reject) => this.#waiters.push({ index: this.count - 1, timestamp, resolve, reject }));
  }

  /**
   * Reports the outcome of the most recently appended record to `observer`. The application does not learn of a failure that way,
   * so the record still counts for `hasUnawaitedRecords`.
   */
  observeDelivery(timestamp: number, observer: DeliveryObserver): void {
    this.#waiters.push({ index: this.count - 1, timestamp, ...observer, isObserver: true });
  }

  /** Whether some records have no promise waiting for them. */
  get hasUnawaitedRecords(): boolean {
    return this.#waiters.filter(({ isObserver }) => !isObserver).length < this.count;
  }

  /** Decodes the records of the closed batch. */
  #records(): readonly BatchRecord[] {
    const header = this.bytes && BatchHeader.parse(this.bytes);
    const records = [];
    if (header?.ok)
      for (const scan = new RecordScan(header.value, this.writer.records()); scan.next();) records.push(recordAt(scan));
    return records;
  }

  recordAt(index: number, topic: string): SerializedRecord | undefined {
    const found = this.#records()[index];
    return found && { topic, key: found.key, value: found.value, headers: decodeHeaders(found) };
  }

  /**
   * Moves the records of the closed batch to others, with their waiters and deadline. `move` appends one, and returns its new
   * batch.
   */
  moveRecords(move: (record: BatchRecord) => OpenBatch): void {
    const waiters = this.#waiters.reverse();
    for (const [index, record] of this.#records().entries()) {
      const target = move(record);
      target.deadline = Math.min(target.deadline, this.deadline);
      while (waiters.at(-1)?.index === index) target.#waiters.push({ ...(waiters.pop() as Waiter), index: target.count - 1 });
    }
  }

  settle(delivery: BatchMetadata): void {
    const { topic, partition, durability, isDuplicate, baseOffset, appendTimeMs } = delivery;
    for (const { index, timestamp, resolve } of this.#waiters) {
      const offset = baseOffset === undefined ? undefined : baseOffset + index;
      resolve({ topic, partition, offset, timestamp: appendTimeMs ?? timestamp, durability, isDuplicate });
    }
    this.#waiters = [];
  }

  fail(error: MillraceError): void {
    for (const { reject } of this.#waiters) reject(error);
    this.#waiters = [];
  }
}
