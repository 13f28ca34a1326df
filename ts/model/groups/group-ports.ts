// The two interfaces around a group coordinator: the one through which a gateway sends it clients' requests, and the one through
// which it reads and writes its partition of `__consumer_offsets`.
//
// Callbacks follow the rules in ports.ts: each is called exactly once, on the caller's thread, and never before the call that
// received it has returned.

import { ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { Offset } from '@millrace/protocol/offset';
import type { ProducerIdentity } from '@millrace/protocol/records/marker';
import type {
  GroupOperation,
  GroupOperations,
  GroupRejection,
  GroupResponse,
  ListedGroup,
  ListRequest,
} from './group-requests.js';

/** A gateway's interface to the coordinator of one `__consumer_offsets` partition. */
export interface GroupCoordinator {
  send<V extends GroupOperation>(
    operation: V,
    request: GroupOperations[V]['request'],
    done: (response: GroupResponse<V>) => void,
  ): void;
  list(request: ListRequest, done: (response: Result<readonly ListedGroup[], GroupRejection>) => void): void;
}

/** A record as stored in the partition. */
export interface LogRecord {
  readonly key: Uint8Array;
  /** `undefined` for a tombstone. */
  readonly value: Uint8Array | undefined;
  readonly timestampMs: number;
  /** Set by `load`. */
  readonly offset?: Offset;
  /** Set by `load` if the record belongs to a transaction. */
  readonly producerId?: number;
}

/** The end of a producer's transaction in the partition. */
export interface LogMarker extends ProducerIdentity {
  readonly offset: Offset;
  readonly isCommit: boolean;
}

/** A coordinator's interface to its `__consumer_offsets` partition. */
export interface CoordinatorLog {
  /**
   * Appends the records as one batch, after all earlier appends. Calls `done` with the offset of the first record once the
   * batch has the topic's durability. Callbacks run in call order. After one append fails, all appends issued before the
   * next `load` also fail.
   *
   * With `transaction`, the records belong to that producer's transaction, which must be open or verified in this partition
   * (`TransactionPort`). Otherwise only this append fails, with `no-transaction` or `producer-fenced`.
   */
  append(records: readonly LogRecord[], done: (result: Result<Offset, Failure>) => void, transaction?: ProducerIdentity): void;
  /**
   * Reads the whole log from the log start offset, in order and in chunks. Appends still in flight complete before the
   * first chunk. Calls `done` with the log start offset, or with the error that stopped the read.
   *
   * `onMarker` is called for each marker, in log order with the chunks. After the load it is called for each new marker that
   * is committed, in log order with the callbacks of appends.
   */
  load(
    onChunk: (records: readonly LogRecord[]) => void,
    done: (result: Result<Offset, Failure>) => void,
    onMarker?: (marker: LogMarker) => void,
  ): void;
  /** Ends the use of the log, so that the partition can be opened again in a later leader epoch. */
  close(): void;
}

type ListResult = Result<readonly ListedGroup[], GroupRejection>;

/**
 * Lists the groups of all coordinators. Fails with the first error, because a partial list would look as if groups had been
 * deleted. A coordinator that resigns meanwhile is no error, because its groups now belong to another node. Never calls
 * `done` synchronously.
 */
export function listGroups(
  coordinators: readonly Pick<GroupCoordinator, 'list'>[],
  request: ListRequest,
  done: (listed: ListResult) => void,
): void {
  let pendingCount = coordinators.length;
  let all: ListResult = ok([]);
  if (pendingCount === 0) queueMicrotask(() => done(all));
  for (const coordinator of coordinators) {
    coordinator.list(request, (listed) => {
      const hasResigned = !listed.ok && listed.error.error === 'not-coordinator';
      if (all.ok && !hasResigned) all = listed.ok ? ok([...all.value, ...listed.value]) : listed;
      pendingCount -= 1;
      if (pendingCount === 0) done(all);
    });
  }
}
