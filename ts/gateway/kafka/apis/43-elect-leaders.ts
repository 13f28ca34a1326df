import type { LeaderElectionRequest, LeaderElectionResult } from '../../../model/cluster.js';
import type { Failure } from '../../../model/ports.js';
import type { Decoded, Encodable } from '../../../wire/kafka/field.js';
import { electLeaders } from '../../../wire/kafka/schema/43-elect-leaders.js';
import { auditedCommands } from '../../authorization/audited-commands.js';
import { distinctPartitions } from './distinct.js';
import { apiHandler, codeOf, type RequestContext } from './handler.js';
import { routeIn } from './leadership.js';
import { outcomeOf, succeeded } from './outcome.js';

type Request = Decoded<typeof electLeaders.request.fields>;
type Response = Encodable<typeof electLeaders.response.fields>;
type Partitions = LeaderElectionRequest['partitions'];

/** Indexed by Kafka's election type. */
const electionKinds: readonly LeaderElectionRequest['kind'][] = ['preferred', 'unclean'];
const topLevelErrorFrom = 1;

export const electLeadersHandler = apiHandler(electLeaders, (context, request, respond, version) => {
  const partitions = partitionsOf(request);
  const reject = (failure: Failure) =>
    respond({
      errorCode: version < topLevelErrorFrom ? 0 : codeOf(failure),
      replicaElectionResults: byTopic((partitions ?? []).map((each) => ({ ...each, failure }))),
    });
  const kind = electionKinds[request.electionType];
  if (kind === undefined) return reject({ error: 'invalid-request', message: `Unknown election type ${request.electionType}.` });
  return elect(context, kind, partitions).then((results) =>
    'error' in results ? reject(results) : respond({ errorCode: 0, replicaElectionResults: byTopic(results) }),
  );
});

function partitionsOf({ topicPartitions }: Request): Partitions {
  if (topicPartitions === null) return undefined;
  const topics = distinctPartitions(topicPartitions.map(({ topic: name, partitions }) => ({ name, partitions })));
  return topics.flatMap(({ name: topic, partitions }) => partitions.map((partition) => ({ topic, partition })));
}

/** Rejects unknown partitions here, so that the size of the forwarded command does not depend on what a client makes up. */
async function elect(
  { operations, access }: RequestContext,
  kind: LeaderElectionRequest['kind'],
  requested: Partitions,
): Promise<readonly LeaderElectionResult[] | Failure> {
  const { view } = operations.routing;
  const exists = ({ topic, partition }: NonNullable<Partitions>[number]) => routeIn(view, topic, partition) !== undefined;
  const failure: Failure = { error: 'unknown-partition' };
  const unknown = (requested ?? []).filter((each) => !exists(each)).map((each) => ({ ...each, failure }));
  const elected = await auditedCommands(operations.commands, access).electLeaders(
    requested === undefined ? { kind } : { kind, partitions: requested.filter(exists) },
  );
  return elected.ok ? [...elected.value, ...unknown] : elected.error;
}

function byTopic(results: readonly LeaderElectionResult[]): Response['replicaElectionResults'] {
  const topics = new Map<string, Response['replicaElectionResults'][number]['partitionResult'][number][]>();
  for (const { topic, partition, failure } of results) {
    const partitions = topics.get(topic) ?? [];
    partitions.push({ partitionId: partition, ...(failure === undefined ? succeeded : outcomeOf(failure)) });
    topics.set(topic, partitions);
  }
  return Array.from(topics, ([topic, partitionResult]) => ({ topic, partitionResult }));
}
