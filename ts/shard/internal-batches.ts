// Combines a coordinator's appends to its internal topic, such as the offset commits of many groups, into one record batch
// (internal-log.ts). Say appends of 2 and 3 records share a batch that is stored at offset 100. Their callbacks get 100 and 102.

import { ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { type Offset, offset } from '@millrace/protocol/offset';
import { type BatchOptions, BatchPlan } from '@millrace/protocol/records/build';
import { attributeBits } from '@millrace/protocol/records/header';
import type { ProducerIdentity } from '@millrace/protocol/records/marker';
import type { LogRecord } from '../model/groups/group-ports.js';
import { crc32c } from '../native/codec.js';

type Done = (result: Result<Offset, Failure>) => void;

/** Maximum size of a shared batch. Appends in one batch share its header and the log's per-batch costs. */
const batchSizeMax = 256 << 10;

/** Records accumulated for one batch, with the callback of each append. */
export class OpenBatch {
  /** The producer whose transaction the batch belongs to. Such a batch holds a single append. */
  readonly transaction: ProducerIdentity | undefined;
  /** Set if the store has rejected only this batch. Its caller is told after those of the batches before it. */
  rejection: { readonly ok: false; readonly error: Failure } | undefined;
  readonly #records: LogRecord[] = [];
  readonly #waiting: { readonly index: number; readonly done: Done }[] = [];
  #size = 0;

  constructor(transaction?: ProducerIdentity) {
    this.transaction = transaction;
  }

  /** An empty batch accepts any append, because one record can exceed the limit. */
  hasCapacity(records: readonly LogRecord[]): boolean {
    return this.#records.length === 0 || this.#size + sizeOf(records) <= batchSizeMax;
  }

  add(records: readonly LogRecord[], done: Done): void {
    this.#waiting.push({ index: this.#records.length, done });
    for (const record of records) this.#records.push(record);
    this.#size += sizeOf(records);
  }

  encode(): Uint8Array {
    const plan = new BatchPlan(
      this.#records.map(({ key, value = null, timestampMs }) => ({ timestamp: timestampMs, key, value })),
    );
    const bytes = new Uint8Array(plan.size);
    plan.write(bytes, crc32c, this.transaction === undefined ? {} : transactional(this.transaction));
    return bytes;
  }

  stored(base: number): void {
    for (const { index, done } of this.#waiting) done(ok(offset(base + index)));
  }

  rejected(failure: { readonly ok: false; readonly error: Failure }): void {
    for (const { done } of this.#waiting) done(failure);
  }
}

/** As in Kafka, a coordinator does not number its batches, and the store does not check their sequence. */
function transactional({ producerId, producerEpoch }: ProducerIdentity): BatchOptions {
  return { producerId: BigInt(producerId), producerEpoch, baseSequence: 0, attributes: attributeBits.transactional };
}

function sizeOf(records: readonly LogRecord[]): number {
  return records.reduce((size, { key, value }) => size + key.length + (value?.length ?? 0), 0);
}
