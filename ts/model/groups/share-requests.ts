// The durable state of share groups (KIP-932), and the requests to a group coordinator that read and change it. Every type here
// is plain JSON.
//
// A partition's leader delivers its records, and stores their state at the coordinator. A record is postponed while the delay
// with which it was released lasts. A dead letter is a record in another topic that reports a failed one. An SDK worker is a
// member that uses Millrace's own client.

import type { TopicId } from '@millrace/protocol/ids';
import type { Offset } from '@millrace/protocol/offset';
import type { DeliveredRange, SharedPartition } from './share-records.js';

/** One partition as consumed by one share group. */
export interface SharePartitionKey extends SharedPartition {
  readonly groupId: string;
}

/** Why a record will not be delivered again, although it was not accepted. A stored state holds the index. */
export const archiveCauses = ['rejected', 'delivery-limit'] as const;
export type ArchiveCause = (typeof archiveCauses)[number];

/** At most one of `delayMs` and `archiveCause` is set. Without either, the records are available. */
export interface UnfinishedRange extends DeliveredRange {
  /** The records are postponed until this long after the state's `writtenAtMs`. */
  readonly delayMs?: number | undefined;
  /** The records are archiving: their dead letters have yet to be written. */
  readonly archiveCause?: ArchiveCause | undefined;
  /** Why archiving records failed, if an SDK worker held them last. */
  readonly error?: string | undefined;
}

/**
 * The durable state of a share partition. A record is finished once it has been accepted. A record that is rejected or reaches
 * the delivery limit is finished once its dead letter is written, or at once if the group has no dead-letter topic.
 */
export interface ShareState {
  /** No record from this offset on has been delivered. */
  readonly nextOffset: Offset;
  /** The records below `nextOffset` that are not finished, in order of offset. */
  readonly unfinished: readonly UnfinishedRange[];
  /** The wall-clock time from which the delays count. Absent if no record is postponed. */
  readonly writtenAtMs?: number | undefined;
  /** The leader epoch of the log that the offsets refer to. Absent after a reset. */
  readonly leaderEpoch?: number | undefined;
  /** The longest session timeout of the partition's SDK workers, if it has any. A new leader waits this long for them. */
  readonly reclaimMs?: number | undefined;
}

/**
 * Postponed records that the leader has parked: moved out of the partition's `ShareState` into a page of their own. The state is
 * written often, and would otherwise repeat them every time.
 */
export interface ParkedPage {
  /** From 1. */
  readonly id: number;
  /** All of its ranges have a delay. */
  readonly state: ShareState;
}

/** When the first record of a parked page is due: `delayMs` after `writtenAtMs`. */
export type PageSummary = readonly [id: number, writtenAtMs: number, delayMs: number];

/** The records in one parked page, and the pages in one write and in one partition. */
export const pageLimits = { recordsMax: 250, perWriteMax: 8, perPartitionMax: 10_000 } as const;

export function summaryOf({ id, state }: ParkedPage): PageSummary {
  return [id, state.writtenAtMs ?? 0, Math.min(...state.unfinished.map(({ delayMs = 0 }) => delayMs))];
}

/** How much of a range's delay is left. A clock that is behind the writer's cannot make the delay longer than the stored one. */
export function remainingDelayMs({ writtenAtMs = 0 }: ShareState, { delayMs = 0 }: UnfinishedRange, wallMs: number): number {
  return Math.max(0, delayMs - Math.max(0, wallMs - writtenAtMs));
}

/** Makes the caller the only writer of the state. It fails if a leader with a later epoch has opened the state. */
export interface OpenShareStateRequest extends SharePartitionKey {
  readonly leaderEpoch: number;
}

export interface OpenedShareState {
  /** Writes with any other state epoch are fenced from now on. */
  readonly stateEpoch: number;
  /** Absent if the group has no start offset in this partition yet. */
  readonly state?: ShareState | undefined;
  readonly pages: readonly PageSummary[];
}

export interface WriteShareStateRequest extends SharePartitionKey {
  readonly stateEpoch: number;
  /** Numbers the states of one state epoch, from 1. A write that is not newer than the stored one succeeds without effect. */
  readonly version: number;
  readonly state: ShareState;
  /** The pages whose records have left `state`, and those whose records have returned to it. */
  readonly parked?: readonly ParkedPage[] | undefined;
  readonly unparkedIds?: readonly number[] | undefined;
}

export interface ReadSharePageRequest extends SharePartitionKey {
  readonly stateEpoch: number;
  readonly id: number;
}

export interface ShareOffset {
  readonly topic: string;
  readonly topicId: TopicId;
  readonly partition: number;
  readonly startOffset: Offset;
}

export interface DescribedShareOffset extends ShareOffset {
  /** The epoch of the last leader that has opened the state, or -1. */
  readonly leaderEpoch: number;
  /** The number of finished offsets above the start offset. The lag is the end offset minus both. */
  readonly finishedCount: number;
  /** Every record below it is finished, postponed or archiving. */
  readonly dueOffset: Offset;
  /** The numbers of unfinished records that are postponed and archiving. */
  readonly postponedCount: number;
  readonly archivingCount: number;
}

export interface ShareOperations {
  readonly describeShareOffsets: {
    readonly request: { readonly groupId: string };
    readonly response: readonly DescribedShareOffset[];
  };
  /** Creates the group if it does not exist. It must have no members, unless `isOnlyMissing` skips the partitions with state. */
  readonly alterShareOffsets: {
    readonly request: { readonly groupId: string; readonly offsets: readonly ShareOffset[]; readonly isOnlyMissing?: true };
    readonly response: undefined;
  };
  /** The group must have no members. The response lists the topics that had state. */
  readonly deleteShareOffsets: {
    readonly request: { readonly groupId: string; readonly topicIds: readonly TopicId[] };
    readonly response: readonly TopicId[];
  };
  readonly openShareState: { readonly request: OpenShareStateRequest; readonly response: OpenedShareState };
  readonly readSharePage: { readonly request: ReadSharePageRequest; readonly response: ShareState };
  readonly writeShareState: { readonly request: WriteShareStateRequest; readonly response: undefined };
}
