// Handlers of the APIs that describe and move replicas, and elect their leaders.

import { appendTo } from '@millrace/common/collections';
import type { Result } from '@millrace/common/result';
import { isEndOfStep, mapNested, mapStepwise, type Stepwise } from '@millrace/common/stepwise';
import type { DriveMove } from '@millrace/protocol/admin/generated/api';
import { addingReplicas, type ReassignmentResult, removingReplicas } from '@millrace/protocol/admin/reassignment';
import type { Failure } from '@millrace/protocol/errors';
import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import type { Decoded, Encodable } from '@millrace/protocol/kafka/field';
import {
  alterPartitionReassignments,
  alterReplicaLogDirs,
  describeLogDirs,
  electLeaders,
  listPartitionReassignments,
} from '@millrace/protocol/kafka/schema/replicas';
import type { LeaderElectionRequest, LeaderElectionResult } from '../../../model/cluster.js';
import { type DriveStatus, driveOfReplica, driveOfShard, isOffline, takesReplicas } from '../../../model/drives.js';
import type { PartitionRoute, TopicRoute } from '../../../model/ports.js';
import { auditedCommands } from '../../authorization/audited-commands.js';
import { describePartitions } from '../../operations/describe-topic.js';
import { reassignPartitions } from '../../operations/reassignments.js';
import type { RoutedPartition, Routing } from '../../partitions/routing.js';
import { inRequest, runInSteps } from '../../requests/queue.js';
import { distinctPartitions } from './distinct.js';
import { apiHandler, codeOf, type Outcome, outcomeOf, succeeded } from './handler.js';
import { routeIn } from './leadership.js';

/** Starts moves between this node's drives. A request for a replica's current directory cancels its move, as in Kafka. */
export const alterReplicaLogDirsHandler = apiHandler(alterReplicaLogDirs, function* ({ operations, access }, { dirs }, respond) {
  const { view } = operations.routing;
  const { nodeId } = view;
  const drives = operations.node.drives();
  const known = view.nodes.find((node) => node.nodeId === nodeId);
  // A replica has at most one entry, so the size of the command does not depend on what a client repeats.
  const moves = new Map<PartitionRoute, DriveMove>();
  /**
   * Returns the replica's error code, or adds it to `moves` and returns `undefined`. The controller's response then gives the
   * code.
   */
  const errorOf = (path: string, topic: string, partition: number) => {
    const drive = drives.find((each) => each.path === path);
    const route = routeIn(view, topic, partition);
    if (drive === undefined) return kafkaErrors.LOG_DIR_NOT_FOUND.code;
    if (route?.replicas.includes(nodeId) !== true) return kafkaErrors.REPLICA_NOT_AVAILABLE.code;
    const source = driveOfReplica(known, route);
    const target = known?.drives?.find(({ id }) => id === drive.id);
    if (source === undefined || target === undefined) return 0;
    if (isOffline(source) || (target !== source && !takesReplicas(target))) return kafkaErrors.KAFKA_STORAGE_ERROR.code;
    moves.set(route, { topic, partition, nodeId, path });
    return undefined;
  };
  const checked = yield* mapNested(dirs, ({ path, topics }) =>
    mapNested(topics, function* ({ name, partitions }) {
      const errors = yield* mapStepwise(partitions, (partition) => [partition, errorOf(path, name, partition)] as const);
      return { name, errors };
    }),
  );
  function* finish(decided: number): Stepwise {
    const results = yield* mapNested(checked.flat(), function* ({ name: topicName, errors }) {
      const partitions = yield* mapStepwise(errors, ([partitionIndex, errorCode = decided]) => ({ partitionIndex, errorCode }));
      return { topicName, partitions };
    });
    respond({ results });
  }
  if (moves.size === 0) return yield* finish(0);
  return auditedCommands(operations.commands, access)
    .moveToDrives({ moves: [...moves.values()] })
    .then(inRequest((moved) => runInSteps(finish(moved.ok ? 0 : codeOf(moved.error)))));
});

type RequestedTopics = Decoded<typeof describeLogDirs.request.fields>['topics'];

/**
 * Lists each drive. Requested partitions that are on none are omitted, because the request does not name a directory to report
 * an error under. A replica that is moving to another drive is also listed there, as Kafka's *future replica*. A move copies
 * files and not records, so that entry has no size, and lags by the whole log until the move is done.
 */
export const describeLogDirsHandler = apiHandler(
  describeLogDirs,
  function* ({ operations: { routing, node } }, { topics: requested }, respond) {
    const drives = node.drives();
    const routed = yield* routedPartitions(routing, requested, drives);
    describePartitions(routed, (described) => {
      const byDrive = new Map(drives.map(({ id }) => [id, new Map<string, Size[]>()]));
      for (const [index, { topic, route }] of routed.entries()) {
        const result = described[index];
        if (result?.ok !== true) continue;
        const { drive = drives[0]?.id ?? -1, target = -1 } = route.drives?.[routing.view.nodeId] ?? {};
        const current = byDrive.get(drive);
        const future = byDrive.get(target);
        const { size, logStart, logEnd } = result.value;
        const entry = { partitionIndex: route.partition, partitionSize: size, offsetLag: 0, isFutureKey: false };
        if (current) appendTo(current, topic.name, entry);
        if (future) appendTo(future, topic.name, { ...entry, partitionSize: 0, offsetLag: logEnd - logStart, isFutureKey: true });
      }
      const results = drives.map((drive) => {
        const { id, path: logDir, totalSize: totalBytes, freeSize: usableBytes } = drive;
        if (!isReadable(drive)) return { errorCode: kafkaErrors.KAFKA_STORAGE_ERROR.code, logDir, topics: [] };
        const topics = Array.from(byDrive.get(id) ?? [], ([name, partitions]) => ({ name, partitions }));
        return { errorCode: 0, logDir, topics, totalBytes, usableBytes };
      });
      respond({ errorCode: 0, results });
    });
  },
);

const isReadable = ({ state }: DriveStatus) => state === 'online' || state === 'full';

interface Size {
  readonly partitionIndex: number;
  readonly partitionSize: number;
  readonly offsetLag: number;
  readonly isFutureKey: boolean;
}

/**
 * Returns this node's replicas of the requested partitions, whether it leads or follows them. A drive that hangs is not asked.
 */
function* routedPartitions(
  routing: Routing,
  requested: RequestedTopics,
  drives: readonly DriveStatus[],
): Stepwise<readonly RoutedPartition[]> {
  const routedIn = (topic: TopicRoute, partitions: readonly number[]) =>
    partitions.flatMap((partition) => {
      const route = topic.partitions[partition];
      const handle = route?.followerHandle ?? route?.handle ?? -1;
      const drive = driveOfShard(drives, route?.shard ?? 0);
      const calls = drive && !isReadable(drive) ? undefined : routing.shards[route?.shard ?? -1];
      return route === undefined || handle < 0 || calls === undefined ? [] : [{ topic, route: { ...route, handle }, calls }];
    });
  const all = (topic: TopicRoute) => topic.partitions.map(({ partition }) => partition);
  if (requested === null) return [...routing.view.topics()].flatMap((topic) => routedIn(topic, all(topic)));
  const topics = yield* distinctPartitions(requested, ({ topic: name, partitions }) => ({ name, partitions }));
  return topics.flatMap(({ name, partitions }) => {
    const topic = routing.topic(name);
    return topic === undefined ? [] : routedIn(topic, partitions);
  });
}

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
    respond({
      errorCode: version < topLevelErrorFrom ? 0 : codeOf(failure),
      replicaElectionResults: yield* electionsByTopic(results),
    });
  }
  const kind = electionKinds[request.electionType];
  if (kind === undefined)
    return yield* reject({ error: 'invalid-request', message: `Unknown election type ${request.electionType}.` });
  // Unknown partitions are rejected here, so that the size of the forwarded command does not depend on what a client makes up.
  const known = [] as Partition[];
  const unknown = [] as LeaderElectionResult[];
  yield* mapStepwise(partitions ?? [], ({ topic, partition }) =>
    routeIn(operations.routing.view, topic, partition) === undefined
      ? unknown.push({ topic, partition, failure: unknownPartition })
      : known.push({ topic, partition }),
  );
  function* finish(elected: Result<readonly LeaderElectionResult[], Failure>): Stepwise {
    if (elected.ok) respond({ errorCode: 0, replicaElectionResults: yield* electionsByTopic([...elected.value, ...unknown]) });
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

function* electionsByTopic(results: readonly LeaderElectionResult[]): Stepwise<Response['replicaElectionResults']> {
  const topics = new Map<string, Response['replicaElectionResults'][number]['partitionResult'][number][]>();
  for (const { topic, partition, failure } of results) {
    appendTo(topics, topic, { partitionId: partition, ...(failure === undefined ? succeeded : outcomeOf(failure)) });
    if (isEndOfStep()) yield;
  }
  return yield* mapStepwise(topics, ([topic, partitionResult]) => ({ topic, partitionResult }));
}

export const alterPartitionReassignmentsHandler = apiHandler(
  alterPartitionReassignments,
  ({ operations, access }, { topics, allowReplicationFactorChange }, respond) => {
    const partitions = topics.flatMap(({ name: topic, partitions }) =>
      partitions.map(({ partitionIndex: partition, replicas }) => ({ topic, partition, replicas: replicas ?? undefined })),
    );
    const request = { partitions, allowsReplicationFactorChange: allowReplicationFactorChange };
    return reassignPartitions(operations, access, request).then((result) =>
      respond({
        allowReplicationFactorChange,
        ...(result.ok ? succeeded : outcomeOf(result.error)),
        responses: result.ok ? byTopic(result.value) : [],
      }),
    );
  },
);

function byTopic(results: readonly ReassignmentResult[]) {
  const topics = new Map<string, (Outcome & { readonly partitionIndex: number })[]>();
  for (const { topic, partition, failure } of results) {
    appendTo(topics, topic, { partitionIndex: partition, ...(failure === undefined ? succeeded : outcomeOf(failure)) });
  }
  return Array.from(topics, ([name, partitions]) => ({ name, partitions }));
}

/** As in Kafka, a partition that does not exist is left out, like one that is not being reassigned. */
export const listPartitionReassignmentsHandler = apiHandler(
  listPartitionReassignments,
  function* ({ operations }, { topics }, respond) {
    const { view } = operations.routing;
    const named =
      topics && (yield* distinctPartitions(topics, ({ name, partitionIndexes: partitions }) => ({ name, partitions })));
    const requested: Iterable<Pick<TopicRoute, 'name' | 'partitions'>> =
      named === null
        ? view.topics()
        : yield* mapStepwise(named, ({ name, partitions }) => {
            return { name, partitions: partitions.flatMap((partition) => routeIn(view, name, partition) ?? []) };
          });
    const listed = yield* mapStepwise(requested, ({ name, partitions }) => ({ name, partitions: partitions.flatMap(entryOf) }));
    respond({ ...succeeded, topics: listed.filter(({ partitions }) => partitions.length > 0) });
  },
);

function entryOf(route: PartitionRoute) {
  const { partition: partitionIndex, replicas, reassignment } = route;
  if (reassignment === undefined) return [];
  return [{ partitionIndex, replicas, addingReplicas: addingReplicas(route), removingReplicas: removingReplicas(route) }];
}
