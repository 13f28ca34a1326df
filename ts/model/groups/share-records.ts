// Protocol-independent requests and responses that acquire and acknowledge the records of share partitions.
//
// A share partition is one partition as consumed by one share group (KIP-932). An SDK worker is a member that uses Millrace's own
// client, and has features that Kafka's protocol lacks, such as delays and its own session timeout.

import type { Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { TopicId } from '@millrace/protocol/ids';
import type { Offset } from '@millrace/protocol/offset';
import type { AcknowledgeType } from '@millrace/protocol/shares';

export interface ShareMember {
  readonly groupId: string;
  readonly memberId: string;
}

export interface SharedPartition {
  readonly topicId: TopicId;
  readonly partition: number;
}

/** Both offsets are inclusive, here and in `DeliveredRange`. */
export interface Acknowledgement {
  readonly first: Offset;
  readonly last: Offset;
  readonly type: AcknowledgeType;
  /** Postpones released records: they are not delivered again for this long. Kafka's protocol has none of these fields. */
  readonly delayMs?: number | undefined;
  /** Why released or rejected records failed, for their dead letters. */
  readonly error?: string | undefined;
  /** The application has not seen the released records, so this delivery does not count. */
  readonly isUnprocessed?: boolean | undefined;
  /**
   * Set by SDK workers. A new leader does not know which member held which records, and uses this to give them their locks back
   * (`InFlightWindow.reclaim`).
   */
  readonly deliveryCount?: number | undefined;
  /** An earlier attempt may have been applied. Records that already have this outcome are then no error. */
  readonly isResent?: boolean | undefined;
}

export interface PartitionAcknowledgements extends SharedPartition {
  /** In order of offset, without overlaps. Either all of them are applied or none. */
  readonly acknowledgements: readonly Acknowledgement[];
}

/** Consecutive offsets that have been delivered equally often. */
export interface DeliveredRange {
  readonly first: Offset;
  readonly last: Offset;
  readonly deliveryCount: number;
}

export interface AcquiredRecords {
  /** Their delivery counts include this delivery. */
  readonly ranges: readonly DeliveredRange[];
  /** Whole batches, which the receiver may keep. Their records outside `ranges` must be skipped. */
  readonly batches: Uint8Array;
}

export interface AcquireLimits {
  readonly recordsMax: number;
  /** If false, acquisition continues to the end of the batch in which it reaches `recordsMax`. */
  readonly isRecordsMaxStrict: boolean;
  /** At least one batch is returned, even if it is larger. */
  readonly sizeMax: number;
  /** Set by SDK workers. The member's locks in a partition end if that gets no `keepAlive` for this long. */
  readonly sessionTimeoutMs?: number | undefined;
}

interface AcquireCall extends MemberPartitions, AcquireLimits {
  /**
   * Whether the group has a dead-letter topic in the caller's metadata. A leader that does not know of it yet delivers nothing,
   * because it would skip the records that fail.
   */
  readonly hasDeadLetterTopic?: boolean;
}

export interface ShareFetchRequest extends AcquireCall {
  /** How long to wait while no record is available. */
  readonly waitMs: number;
}

/** A fetch lists only the partitions that have records or have failed. */
export interface FetchedShare extends SharedPartition {
  readonly result: Result<AcquiredRecords, Failure>;
}

interface MemberPartitions extends ShareMember {
  readonly partitions: readonly SharedPartition[];
}

/** An SDK worker's heartbeat in one partition. */
export interface KeepAlive extends ShareMember, SharedPartition {
  readonly sessionTimeoutMs: number;
  /** The records that the worker believes it holds. */
  readonly ranges: readonly DeliveredRange[];
}

/** Why a member's records are released although it has not left. In both cases it may still be working. */
export const absences = ['silent', 'disconnected'] as const;
export type Absence = (typeof absences)[number];

/** The calls to the thread that leads some partitions. Requests are plain JSON. */
export interface ShareCalls {
  /** Never waits for records. */
  readonly acquire: { readonly request: AcquireCall; readonly response: readonly FetchedShare[] };
  /**
   * Responds with true once `acquire` is worth calling, and with false after `waitMs` or when the member waits again. It
   * acquires nothing, so the caller may abandon it.
   */
  readonly wait: { readonly request: MemberPartitions & { readonly waitMs: number }; readonly response: boolean };
  readonly acknowledge: { readonly request: ShareMember & PartitionAcknowledgements; readonly response: undefined };
  /** Responds with the records that the member holds. */
  readonly keepAlive: { readonly request: KeepAlive; readonly response: readonly DeliveredRange[] };
  /** Responds with the number of records that the group's members hold. */
  readonly countLocked: { readonly request: SharedPartition & { readonly groupId: string }; readonly response: number };
  readonly release: {
    readonly request: ShareMember & SharedPartition & { readonly absence?: Absence | undefined };
    readonly response: undefined;
  };
}

export type ShareCall = {
  readonly [V in keyof ShareCalls]: { readonly operation: V; readonly request: ShareCalls[V]['request'] };
}[keyof ShareCalls];

/** A gateway's interface to the share partitions of one shard. `done` may be called synchronously. */
export interface ShareHost {
  send(call: ShareCall, done: (response: Result<unknown, Failure>) => void): void;
}

export function partitionKeyOf({ topicId, partition }: SharedPartition): string {
  return `${topicId}${partition}`;
}

export function countOf(ranges: readonly { readonly first: number; readonly last: number }[]): number {
  return ranges.reduce((count, { first, last }) => count + last - first + 1, 0);
}
