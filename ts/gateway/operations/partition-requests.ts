import type { ErrorName } from '../../model/errors.js';
import type { GroupError } from '../../model/group-errors.js';
import type { GroupResponse, PartitionOutcomes } from '../../model/group-requests.js';
import type { TopicRoute } from '../../model/ports.js';
import type { Routing } from '../routing.js';
import { type NamedTopic, notFoundError, resolveTopic } from './named-topic.js';

/** The outcome for one requested partition. `undefined` means success. */
export type PartitionError = GroupError | ErrorName | undefined;

interface RequestedTopic<P> extends NamedTopic {
  readonly partitions: readonly P[];
}

/**
 * Splits a multi-partition group request into the partitions rejected up front and those passed to the coordinator. Then
 * merges the coordinator's outcomes with the rejections, in the original order.
 */
export class PartitionRequests<P extends { readonly partition: number }> {
  readonly accepted: readonly { readonly topic: TopicRoute; readonly partitions: readonly P[] }[];
  readonly #errors: readonly (readonly (PartitionError | 'accepted')[])[];

  constructor(
    routing: Routing,
    requested: readonly RequestedTopic<P>[],
    validate: (partition: P) => PartitionError = () => undefined,
  ) {
    const accepted: { topic: TopicRoute; partitions: readonly P[] }[] = [];
    this.#errors = requested.map((each) => {
      const topic = resolveTopic(routing, each);
      const errors = each.partitions.map((one) => notFoundError(topic, each, one.partition) ?? validate(one) ?? 'accepted');
      const partitions = each.partitions.filter((_, index) => errors[index] === 'accepted');
      if (topic !== undefined && partitions.length > 0) accepted.push({ topic, partitions });
      return errors;
    });
    this.accepted = accepted;
  }

  /** Returns the outcomes if the accepted partitions never reached the coordinator. */
  rejected(reason: PartitionError): readonly (readonly PartitionError[])[] {
    return this.#errors.map((errors) => errors.map((error) => (error === 'accepted' ? reason : error)));
  }

  /** Returns the outcomes, indexed by the topic's and partition's positions in the request. */
  outcomes(response: GroupResponse<'commit' | 'deleteOffsets'>): readonly (readonly PartitionError[])[] {
    if (!response.ok) return this.rejected(response.error.error);
    const coordinatorOutcomes = outcomesIn(response.value);
    let next = 0;
    return this.#errors.map((errors) => errors.map((error) => (error === 'accepted' ? coordinatorOutcomes[next++] : error)));
  }
}

function outcomesIn({ topics }: PartitionOutcomes): readonly PartitionError[] {
  return topics.flatMap(({ partitions }) => partitions.map(({ error }) => error));
}
