import type { Result } from '@millrace/common/result';
import { isEndOfStep, mapNested, mapStepwise, type Stepwise } from '@millrace/common/stepwise';
import type { Failure } from '@millrace/protocol/errors';
import type { Decoded, Encodable } from '@millrace/protocol/kafka/field';
import { electLeaders } from '@millrace/protocol/kafka/schema/43-elect-leaders';
import type { LeaderElectionRequest, LeaderElectionResult } from '../../../model/cluster.js';
import { auditedCommands } from '../../authorization/audited-commands.js';
import { inRequest, runInSteps } from '../../requests/queue.js';
import { distinctPartitions } from './distinct.js';
import { apiHandler, codeOf } from './handler.js';
import { routeIn } from './leadership.js';
import { outcomeOf, succeeded } from './outcome.js';

type Request = Decoded<typeof electLeaders.request.fields>;
type Response = Encodable<typeof electLeaders.response.fields>;
type Partition = NonNullable<LeaderElectionRequest['partitions']>[number];

/** Indexed by Kafka's election type. */
const electionKinds: readonly LeaderElectionRequest['kind'][] = ['preferred', 'unclean'];
const topLevelErrorFrom = 1;
const unknownPartition: Failure = { error: 'unknown-partition' };

export const electLeadersHandler = apiHandler(electLeaders, function* (context, request, respond, version) {
  const { operations, access } = context;
  const partitions = yield* partitionsOf(request);
  function* reject(failure: Failure): Stepwise {
    const results = yield* mapStepwise(partitions ?? [], ({ topic, partition }) => ({ topic, partition, failure }));
    respond({ errorCode: version < topLevelErrorFrom ? 0 : codeOf(failure), replicaElectionResults: yield* byTopic(results) });
  }
  const kind = electionKinds[request.electionType];
  if (kind === undefined)
    return yield* reject({ error: 'invalid-request', message: `Unknown election type ${request.electionType}.` });
  // Unknown partitions are rejected here, so that the size of the forwarded command does not depend on what a client makes up.
  const [known, unknown] = [[] as Partition[], [] as LeaderElectionResult[]];
  yield* mapStepwise(partitions ?? [], ({ topic, partition }) =>
    routeIn(operations.routing.view, topic, partition) === undefined
      ? unknown.push({ topic, partition, failure: unknownPartition })
      : known.push({ topic, partition }),
  );
  function* finish(elected: Result<readonly LeaderElectionResult[], Failure>): Stepwise {
    if (elected.ok) respond({ errorCode: 0, replicaElectionResults: yield* byTopic([...elected.value, ...unknown]) });
    else yield* reject(elected.error);
  }
  return auditedCommands(operations.commands, access)
    .electLeaders(partitions === undefined ? { kind } : { kind, partitions: known })
    .then(inRequest((elected) => runInSteps(finish(elected))));
});

function* partitionsOf({ topicPartitions }: Request): Stepwise<readonly Partition[] | undefined> {
  if (topicPartitions === null) return undefined;
  const topics = yield* distinctPartitions(topicPartitions, ({ topic: name, partitions }) => ({ name, partitions }));
  const all: Partition[] = [];
  yield* mapNested(topics, ({ name: topic, partitions }) =>
    mapStepwise(partitions, (partition) => all.push({ topic, partition })),
  );
  return all;
}

function* byTopic(results: readonly LeaderElectionResult[]): Stepwise<Response['replicaElectionResults']> {
  const topics = new Map<string, Response['replicaElectionResults'][number]['partitionResult'][number][]>();
  for (const { topic, partition, failure } of results) {
    const partitions = topics.get(topic) ?? [];
    partitions.push({ partitionId: partition, ...(failure === undefined ? succeeded : outcomeOf(failure)) });
    topics.set(topic, partitions);
    if (isEndOfStep()) yield;
  }
  return yield* mapStepwise(topics, ([topic, partitionResult]) => ({ topic, partitionResult }));
}
