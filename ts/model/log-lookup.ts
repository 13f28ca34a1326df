// What a group's coordinator asks the leaders of partitions, for the lag metrics.

import type { PartitionName } from '@millrace/protocol/ids';

/** Asks for a partition's high watermark or its log start, or for the timestamp of the first record from `offset` on. */
export interface LogLookup extends PartitionName {
  readonly offset?: number | undefined;
  readonly isStart?: boolean | undefined;
}

/** Null if the node cannot tell, for example because it no longer leads the partition. */
export type LookupResult = number | null;

/** The timestamp of an offset after which the log has only transaction markers and aborted records, or nothing. */
export const noRecord = -1;

/** Requests share their connection with Raft, so each is kept small. */
export const lookupsPerRequestMax = 1000;
