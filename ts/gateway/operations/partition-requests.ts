import { mapNested, mapStepwise, type Stepwise } from '@millrace/common/stepwise';
import type { ErrorName } from '@millrace/protocol/errors';
import type { GroupError } from '../../model/groups/group-errors.js';
import type { PartitionOutcomes } from '../../model/groups/group-requests.js';
import type { TopicRoute } from '../../model/ports.js';
import type { Routing } from '../partitions/routing.js';
import { type NamedTopic, notFoundError, resolveTopic } from './missing-topics.js';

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
  readonly accepted: { readonly topic: TopicRoute; readonly partitions: readonly P[] }[] = [];
  #errors: readonly (readonly (PartitionError | 'accepted')[])[] = [];

  static *check<P extends { readonly partition: number }>(
    routing: Routing,
    requested: readonly RequestedTopic<P>[],
    validate: (partition: P) => PartitionError = () => undefined,
  ): Stepwise<PartitionRequests<P>> {
    const requests = new PartitionRequests<P>();
    requests.#errors = yield* mapNested(requested, function* (each) {
      const topic = resolveTopic(routing, each);
      const errorOf = (one: P) => notFoundError(topic, each, one.partition) ?? validate(one) ?? 'accepted';
      const errors = yield* mapStepwise(each.partitions, errorOf);
      const partitions = each.partitions.filter((_, index) => errors[index] === 'accepted');
      if (topic !== undefined && partitions.length > 0) requests.accepted.push({ topic, partitions });
      return errors;
    });
    return requests;
  }

  /** Returns the outcomes if the accepted partitions never reached the coordinator. */
  rejected(reason: PartitionError): readonly (readonly PartitionError[])[] {
    return this.#errors.map((errors) => errors.map((error) => (error === 'accepted' ? reason : error)));
  }

  /**
   * Takes the outcomes of the accepted partitions. Returns all, indexed by the topic's and partition's positions in the request.
   */
  outcomes(coordinatorOutcomes: readonly PartitionError[]): readonly (readonly PartitionError[])[] {
    let next = 0;
    return this.#errors.map((errors) => errors.map((error) => (error === 'accepted' ? coordinatorOutcomes[next++] : error)));
  }
}

export function outcomesIn({ topics }: PartitionOutcomes): readonly PartitionError[] {
  return topics.flatMap(({ partitions }) => partitions.map(({ error }) => error));
}
