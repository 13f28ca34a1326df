import type { CommitRequest, PartitionCommit } from '../../model/group-requests.js';
import { offsetMax } from '../../model/offset.js';
import { ok } from '../../model/result.js';
import type { Routing } from '../routing.js';
import type { Groups } from './groups.js';
import type { NamedTopic } from './named-topic.js';
import { type PartitionError, PartitionRequests } from './partition-requests.js';

export interface CommitOffsets extends Omit<CommitRequest, 'topics'> {
  readonly topics: readonly (NamedTopic & { readonly partitions: readonly PartitionCommit[] })[];
}

/**
 * Commits a group's offsets. Each partition succeeds or fails independently. Offsets for partitions that do not exist are
 * rejected, because a topic created later under that name would otherwise be consumed from the middle. `done` receives the
 * outcomes in request order.
 */
export function commitOffsets(
  { routing, groups }: { readonly routing: Routing; readonly groups: Groups },
  { topics, ...member }: CommitOffsets,
  done: (outcomes: readonly (readonly PartitionError[])[]) => void,
): void {
  const requests = new PartitionRequests(routing, topics, rejectClampedOffset);
  if (requests.accepted.length === 0) {
    done(requests.outcomes(ok({ topics: [] })));
    return;
  }
  const accepted = requests.accepted.map(({ topic, partitions }) => ({ topic: topic.name, topicId: topic.topicId, partitions }));
  groups.send('commit', { ...member, topics: accepted }, (response) => done(requests.outcomes(response)));
}

/** The decoder clamps larger values to `offsetMax`. That is not the offset the client sent, and no log contains it. */
function rejectClampedOffset({ offset }: PartitionCommit): PartitionError {
  return offset >= offsetMax ? 'offset-out-of-range' : undefined;
}
