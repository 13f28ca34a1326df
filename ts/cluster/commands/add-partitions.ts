import type { Failure } from '../../model/errors.js';
import type { TopicId } from '../../model/ids.js';
import { failed, ok } from '../../model/result.js';
import type { Assignments } from '../../model/topic-changes.js';
import type { Image } from '../metadata/image.js';
import { assignmentsError } from './assignments.js';
import type { ClusterDefaults, Decision } from './decision.js';
import { placeOnThisNode } from './place.js';
import { clientTopicOfName } from './topic-of-name.js';

export interface AddPartitions {
  readonly name: string;
  /** The new total number of partitions. */
  readonly partitions: number;
  /** Replica assignments for the new partitions only. */
  readonly assignments?: Assignments | undefined;
}

export function addPartitions(
  image: Image,
  request: AddPartitions,
  defaults: ClusterDefaults,
): Decision<{ readonly topicId: TopicId }> {
  const topic = clientTopicOfName(image, request.name);
  if (!topic.ok) return topic;
  const { topicId, partitions } = topic.value;
  const placed = placeOnThisNode(image, partitions.length, request.partitions, defaults);
  if (!placed.ok) return failed(placed.error);
  const assignmentError =
    request.assignments === undefined ? undefined : checkAssignments(request.assignments, placed.value.length, defaults);
  if (assignmentError !== undefined) return failed(assignmentError);
  return ok({
    records: [
      { type: 'topic-grown', topicId, partitions: request.partitions },
      { type: 'partitions-placed', topicId, first: partitions.length, placements: placed.value },
    ],
    response: { topicId },
  });
}

function checkAssignments(assignments: Assignments, added: number, defaults: ClusterDefaults): Failure | undefined {
  if (assignments.length === added) return assignmentsError(assignments, defaults);
  return {
    error: 'invalid-assignment',
    message: `Attempted to add ${added} additional partition(s), but ${assignments.length} assignment(s) were specified.`,
  };
}
