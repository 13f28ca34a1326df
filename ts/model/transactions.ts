// The requests and responses of the transaction coordinator, independent of the client's protocol, and the interfaces through
// which a gateway calls the coordinator and the coordinator writes markers. As in Kafka, each transactional ID belongs to one
// partition of `__transaction_state`, and that partition's leader is its coordinator.

import type { Result } from '@millrace/common/result';
import type { TransactionState } from '@millrace/protocol/admin/transaction-status';
import type { Failure } from '@millrace/protocol/errors';
import type { TopicId, TopicPartition } from '@millrace/protocol/ids';
import type { Offset } from '@millrace/protocol/offset';
import type { ProducerIdentity, TransactionMarker } from '@millrace/protocol/records/marker';
import { partitionOfGroup } from './groups/partition-of-group.js';
import type { TransactionVersion } from './ports.js';

export interface AddedPartition extends TopicPartition {
  /** The ID under which the partition's leader knows the topic. It is checked, but not stored. */
  readonly topicId?: TopicId;
}

export interface TransactionalProducer extends ProducerIdentity {
  readonly transactionalId: string;
}

/** The most that a Kafka string holds. */
const idSizeMax = 32_767;
/** Kafka's formats store the epoch in 16 signed bits, but protobuf and JSON can carry more. */
const producerEpochMax = 32_767;

/** Says why the ID cannot be used. An unpaired surrogate would not survive the round trip through the log. */
export function transactionalIdProblem(id: string): Failure | undefined {
  const fits = id.length <= idSizeMax && Buffer.byteLength(id) <= idSizeMax;
  if (id !== '' && fits && id.isWellFormed()) return undefined;
  return { error: 'invalid-request', message: `a transactional ID must be 1 to ${idSizeMax} bytes of UTF-8` };
}

/** Says why no coordinator can have issued this identity. */
export function producerIdentityProblem({ producerId, producerEpoch }: ProducerIdentity): Failure | undefined {
  const isEpoch = Number.isInteger(producerEpoch) && producerEpoch >= 0 && producerEpoch <= producerEpochMax;
  if (isEpoch && Number.isSafeInteger(producerId) && producerId >= 0) return undefined;
  return { error: 'invalid-request', message: `producer ID ${producerId} or producer epoch ${producerEpoch} is out of range` };
}

export interface ListedTransaction extends TransactionalProducer {
  readonly state: TransactionState;
  readonly timeoutMs: number;
  /** The wall-clock time at which the current or last transaction began, or -1. */
  readonly startedMs: number;
}

export interface TransactionDescription extends ListedTransaction {
  /** The partitions of the current transaction. While it is being completed, only those that lack their marker. */
  readonly partitions: readonly TopicPartition[];
}

/** An absent or empty field matches everything. */
export interface TransactionFilter {
  readonly states?: readonly TransactionState[];
  readonly producerIds?: readonly number[];
  /** Matches transactions that began longer ago than this. */
  readonly durationMsMin?: number;
}

export interface TransactionOperations {
  /** Fences earlier producers and aborts their transaction. With `current`, a producer asks for its next epoch (KIP-360). */
  init: {
    request: { readonly transactionalId: string; readonly timeoutMs: number; readonly current?: ProducerIdentity };
    response: ProducerIdentity;
  };
  add: {
    request: TransactionalProducer & {
      readonly transactionVersion: TransactionVersion;
      readonly partitions: readonly AddedPartition[];
    };
    response: undefined;
  };
  /** Succeeds if the partition belongs to the producer's ongoing transaction. */
  verify: { request: TransactionalProducer & AddedPartition; response: { readonly coordinatorEpoch: number } };
  /** Responds with the identity for the producer's next transaction, once the decision is durable. */
  end: {
    request: TransactionalProducer & {
      readonly transactionVersion: TransactionVersion;
      readonly isCommit: boolean;
      /** Also waits, briefly, for the markers, so that a read that follows sees the outcome. */
      readonly waitsForMarkers?: boolean;
    };
    response: ProducerIdentity;
  };
  /** Aborts the ongoing transaction, if it is that of `producer`, and fences its producer. Responds with whether it did. */
  abort: { request: { readonly transactionalId: string; readonly producer?: ProducerIdentity }; response: boolean };
  describe: { request: { readonly transactionalId: string }; response: TransactionDescription };
  /** Lists the IDs that one partition of `__transaction_state` stores. */
  list: { request: { readonly partition: number; readonly producerId?: number }; response: readonly ListedTransaction[] };
}

export type TransactionOperation = keyof TransactionOperations;
export type TransactionRequest<V extends TransactionOperation> = TransactionOperations[V]['request'];
export type TransactionResponse<V extends TransactionOperation = TransactionOperation> = Result<
  TransactionOperations[V]['response'],
  Failure
>;

export type TransactionCall = {
  [V in TransactionOperation]: { readonly operation: V; readonly request: TransactionRequest<V> };
}[TransactionOperation];

/** The partition of `__transaction_state` that serves the call. Kafka hashes transactional IDs as it does group IDs. */
export function partitionOfCall({ operation, request }: TransactionCall, partitionsCount: number): number {
  return operation === 'list' ? request.partition : partitionOfGroup(request.transactionalId, partitionsCount);
}

/** A gateway's interface to the transaction coordinators of one shard. `done` follows the rules in ports.ts. */
export interface TransactionCoordinator {
  send(call: TransactionCall, done: (response: Result<unknown, Failure>) => void): void;
}

/** A coordinator's interface to the partitions of the whole cluster. `done` follows the rules in ports.ts. */
export interface TransactionPartitions {
  exists(partition: AddedPartition): boolean;
  /** Makes one attempt. Fails with `unknown-topic` or `unknown-partition` only if the partition does not exist. */
  writeMarker(partition: TopicPartition, marker: TransactionMarker, done: (result: Result<unknown, Failure>) => void): void;
}

/** A transaction as one partition knows it. Committed readers of that partition cannot pass `firstOffset`. */
export interface OpenPartitionTransaction extends TopicPartition, ProducerIdentity {
  readonly firstOffset: Offset;
  readonly highWatermark: Offset;
  readonly startedMs: number;
}
