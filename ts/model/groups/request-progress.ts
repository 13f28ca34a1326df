// How request servers commit their progress. In the SDK's request and reply, a request is a record, and the servers that answer a
// topic's requests form a consumer group. Requests finish in any order, so one committed offset is not enough: a server reports
// the offsets that it is running and those that it has finished. The requests of a server that stops reporting are abandoned, and
// the partition's owner runs them.
//
// proto/millrace/v1/request.proto describes the fields. Every type here is plain JSON.

import type { TopicId } from '@millrace/protocol/ids';
import { isOffset, type Offset } from '@millrace/protocol/offset';
import { progressPartitionsMax, sessionTimeouts } from '@millrace/protocol/services';

export interface NextRequest {
  readonly offset: Offset;
  readonly leaderEpoch?: number | undefined;
}

export interface ReportedProgress {
  readonly partition: number;
  readonly next?: NextRequest | undefined;
  readonly running: readonly number[];
  readonly finished: readonly number[];
}

export interface CommitProgressRequest {
  readonly groupId: string;
  readonly memberId: string;
  readonly serverId: string;
  readonly timeoutMs: number;
  readonly topic: string;
  readonly topicId: TopicId;
  readonly partitions: readonly ReportedProgress[];
}

export interface StoredProgress {
  readonly next?: NextRequest | undefined;
  /** Unfinished requests that no server runs. The partition's owner must run them. */
  readonly abandoned: readonly number[];
  /** How many requests other servers run. The owner keeps asking until there are none. */
  readonly elsewhereCount: number;
  /** The requests that were reported as running, but that another server has taken over or finished. */
  readonly lost: readonly number[];
}

export interface CommitProgressResult {
  readonly partitions: readonly StoredProgress[];
  readonly isMember: boolean;
}

const progressOffsetsMax = 20_000;

/** Returns why the request is invalid, if it is. */
export function progressProblem({ serverId, timeoutMs, partitions }: CommitProgressRequest): string | undefined {
  if (!/^[0-9a-z]{1,32}$/i.test(serverId)) return 'a server ID must have 1 to 32 letters and digits';
  if (timeoutMs > sessionTimeouts.maxMs) return `the timeout may be at most ${sessionTimeouts.maxMs} ms`;
  const count = partitions.reduce((sum, { running, finished }) => sum + running.length + finished.length, 0);
  if (partitions.length > progressPartitionsMax || count > progressOffsetsMax)
    return `a request may contain at most ${progressPartitionsMax} partitions and ${progressOffsetsMax} offsets`;
  if (new Set(partitions.map(({ partition }) => partition)).size < partitions.length) return 'a partition is listed twice';
  const isValid = ({ next, running, finished }: ReportedProgress) =>
    [next?.offset ?? 0, ...running, ...finished].every(isOffset) && (next?.leaderEpoch ?? 0) < 2 ** 31;
  return partitions.every(isValid) ? undefined : 'an offset or a leader epoch is out of range';
}
