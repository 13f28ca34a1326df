// The records of `__transaction_state`, in Kafka's formats so that Kafka's tools can read them.

import { transactionStates } from '@millrace/protocol/admin/transaction-status';
import { CodecError } from '@millrace/protocol/kafka/codec-error';
import { int8, int16, int32, int64, list, rows, string } from '@millrace/protocol/kafka/field';
import { Reader } from '@millrace/protocol/kafka/reader';
import type { LogRecord } from '../../model/groups/group-ports.js';
import { VersionedCodec } from '../groups/records/stored.js';
import type { LogReplay } from '../log/loader.js';
import { none, type Transaction } from './machine/transaction.js';

export interface TransactionRecord {
  readonly transactionalId: string;
  /** `undefined` for a tombstone. */
  readonly transaction: Transaction | undefined;
}

/** Kafka's TransactionLogKey. */
const keySchema = new VersionedCodec('transaction key', { transactionalId: string }, { last: 0 });

/**
 * Kafka's TransactionLogValue. `status` is an index into `transactionStates`. `lastProducerEpoch` is an extension, which
 * Kafka's tools skip like any unknown tag. It lets a producer repeat a request after the coordinator has moved.
 */
const valueSchema = new VersionedCodec(
  'transaction',
  {
    producerId: int64,
    previousProducerId: int64.since(1).tagged(0).default(none),
    nextProducerId: int64.since(1).tagged(1).default(none),
    producerEpoch: int16,
    timeoutMs: int32,
    status: int8,
    topics: rows({ topic: string, numbers: list(int32) }).nullable(),
    updatedMs: int64,
    startedMs: int64,
    transactionVersion: int16.since(1).tagged(2).default(0),
    lastProducerEpoch: int16.since(1).tagged(100).default(none),
  },
  { last: 1, flexibleFrom: 1 },
);

export function encodeRecord({ transactionalId, transaction }: TransactionRecord, timestampMs: number): LogRecord {
  return { key: keySchema.encode(0, { transactionalId }), value: transaction && encodeValue(transaction), timestampMs };
}

function encodeValue({ state, partitions, ...fields }: Transaction): Uint8Array {
  const topics = state === 'Empty' ? null : Array.from(partitions, ([topic, numbers]) => ({ topic, numbers: [...numbers] }));
  return valueSchema.encode(1, { ...fields, status: transactionStates.indexOf(state), topics });
}

/** Rebuilds the transactional IDs from the records of the log. The last record of each ID holds its whole state. */
export class Replay implements LogReplay {
  readonly transactions = new Map<string, Transaction>();
  problem: string | undefined;

  applyAll(records: readonly LogRecord[]): void {
    try {
      for (const record of records) if (this.problem === undefined) this.#apply(record);
    } catch (error) {
      if (!(error instanceof CodecError)) throw error;
      this.problem = `could not decode a record: ${error.message}`;
    }
  }

  #apply({ key, value }: LogRecord): void {
    // A later release may add other kinds of records.
    if (new Reader(key).int16() !== 0) return;
    const { transactionalId } = keySchema.decode(key);
    if (value === undefined) {
      this.transactions.delete(transactionalId);
      return;
    }
    const { status, topics, transactionVersion, ...fields } = valueSchema.decode(value);
    const state = transactionStates[status];
    if (state === undefined) {
      this.problem = `transactional ID ${transactionalId} has the unknown state ${status}`;
      return;
    }
    const partitions = new Map((topics ?? []).map(({ topic, numbers }) => [topic, new Set(numbers)]));
    this.transactions.set(transactionalId, { ...fields, state, partitions, transactionVersion: transactionVersion < 2 ? 0 : 2 });
  }
}
