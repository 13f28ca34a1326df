import { ok, type Result } from '@millrace/common/result';
import type { Stepwise } from '@millrace/common/stepwise';
import type { GroupRejection } from '../../model/groups/group-requests.js';
import type { Routing } from '../routing.js';
import type { Groups } from './groups.js';
import type { NamedTopic } from './named-topic.js';
import { outcomesIn, type PartitionError, PartitionRequests } from './partition-requests.js';

export interface DeleteOffsets {
  readonly groupId: string;
  readonly topics: readonly (NamedTopic & { readonly partitions: readonly { readonly partition: number }[] })[];
}

/** Deletes a group's committed offsets. `done` receives the outcomes in request order, or an error for the group as a whole. */
export function* deleteOffsets(
  { routing, groups }: { readonly routing: Routing; readonly groups: Groups },
  { groupId, topics }: DeleteOffsets,
  done: (result: Result<readonly (readonly PartitionError[])[], GroupRejection>) => void,
): Stepwise {
  const requests = yield* PartitionRequests.check(routing, topics);
  const accepted = requests.accepted.map(({ topic, partitions }) => ({
    topic: topic.name,
    partitions: partitions.map(({ partition }) => partition),
  }));
  groups.send('deleteOffsets', { groupId, topics: accepted }, (response) =>
    done(response.ok ? ok(requests.outcomes(outcomesIn(response.value))) : response),
  );
}
