// What shards and the tier service (ts/services/tiering) say to each other. docs/internals/tiered-storage.md has the rules.
//
// A shard stores partitions on the node's disk, and the tier service copies their sealed segments to an S3 bucket. The service
// periodically takes a survey, which asks each shard for the state of its tiered logs, and then tells the shards what the bucket
// holds. A shard calls the service for offsets that are no longer on disk.

import type { Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { PartitionName } from '@millrace/protocol/ids';
import type { TieringSettings } from './config/topic-settings.js';
import type { AbortedTransaction, FoundOffset, LargerBatch } from './ports.js';

type Outcome<T> = Promise<Result<T, Failure>>;

export interface EpochStart {
  readonly leaderEpoch: number;
  readonly start: number;
}

/** A partition under one leader. A shard serves a call only while it leads in that epoch. */
export interface Leadership extends PartitionName {
  readonly leaderEpoch: number;
}

/** The log of a tiered partition on its leader's disk. */
export interface LocalLog extends Leadership {
  readonly settings: TieringSettings;
  /** The time against which retention measures the age of records (`expiryTimeOf` in clock.ts), as of the survey. */
  readonly wallMs: number;
  readonly start: number;
  readonly lastStable: number;
  readonly highWatermark: number;
  readonly end: number;
  /** The last one is the active segment. */
  readonly segments: readonly { readonly base: number; readonly size: number }[];
  readonly epochs: readonly EpochStart[];
  /** Where this log would start after applying `local.retention.*` to it, and after applying `retention.*`. */
  readonly localRetentionStart: number;
  readonly retentionStart: number;
}

/** A partition's log in the bucket. `leaderEpoch` is that of the last leader that has taken it over. */
export interface RemoteStatus extends Leadership {
  readonly start: number;
  readonly end: number;
  readonly epochs: readonly EpochStart[];
  readonly size: number;
  /** Bytes of sealed segments that are not uploaded yet. Only a leader knows it. */
  readonly lagSize: number;
}

/** Whole batches below the last stable offset. Unless it is shared, the buffer of `bytes` moves to the receiving thread. */
export interface StableBatches {
  readonly bytes: Uint8Array;
  readonly next: number;
  readonly aborted: readonly AbortedTransaction[];
}

/** One shard's tiered partitions, as the tier service calls them. */
export interface LocalLogs {
  survey(): Outcome<{ readonly led: readonly LocalLog[]; readonly followed: readonly PartitionName[] }>;
  publish(statuses: readonly RemoteStatus[]): Outcome<undefined>;
  read(leadership: Leadership, from: number): Outcome<StableBatches>;
  /** Advances the local log start. The followers then advance theirs. */
  trim(leadership: Leadership, to: number): Outcome<undefined>;
}

/** Offsets that are below a replica's local log start, which is `until`. */
export interface RemoteRange extends PartitionName {
  readonly from: number;
  readonly until: number;
}

/** `isGap` means that the range has no batch, so the read continues in the local log. */
export type RemoteRead = StableBatches | LargerBatch | { readonly isGap: true };

/** The tier service, as shards call it. */
export interface RemoteLogs {
  /**
   * Never waits for the bucket. If the batches are not in memory, it starts to download them and fails as pending. `into` is
   * shared memory that receives them if they fit.
   */
  read(range: RemoteRange, sizeMax: number, into: Uint8Array | undefined): Outcome<RemoteRead>;
  find(range: RemoteRange, timestampMs: number): Outcome<FoundOffset | undefined>;
  /** Resolves once the new log start is durable. */
  deleteBefore(log: LocalLog, offset: number): Outcome<RemoteStatus>;
}

export const remoteReadPending: Failure = { error: 'remote-read-pending' };
