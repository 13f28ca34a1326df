import type { Stepwise } from '@millrace/common/stepwise';
import type { Decoded } from '@millrace/protocol/kafka/field';
import { describeLogDirs } from '@millrace/protocol/kafka/schema/35-describe-log-dirs';
import type { PartitionDescription, TopicRoute } from '../../../model/ports.js';
import { describePartitions } from '../../operations/describe-partitions.js';
import type { RoutedPartition, Routing } from '../../routing.js';
import { distinctPartitions } from './distinct.js';
import { apiHandler, codeOf } from './handler.js';

type RequestedTopics = Decoded<typeof describeLogDirs.request.fields>['topics'];

/**
 * A node has one log directory. Requested partitions that are not in it are omitted, because the request does not name a
 * directory to report an error under.
 */
export const describeLogDirsHandler = apiHandler(
  describeLogDirs,
  function* ({ operations: { routing, node } }, { topics: requested }, respond) {
    const { path: logDir, totalSize: totalBytes, freeSize: usableBytes } = node.disk();
    const rejection = node.produceRejection();
    if (rejection?.error === 'storage-failed') {
      respond({ errorCode: 0, results: [{ errorCode: codeOf(rejection), logDir, topics: [] }] });
      return;
    }
    const routed = yield* routedPartitions(routing, requested);
    describePartitions(routed, (results) => {
      const topics = new Map<string, Size[]>();
      for (const [index, { topic, route }] of routed.entries()) {
        const result = results[index];
        if (result?.ok !== true) continue;
        const sizes = topics.get(topic.name) ?? [];
        sizes.push(sizeOf(route.partition, result.value));
        topics.set(topic.name, sizes);
      }
      const named = [...topics].map(([name, partitions]) => ({ name, partitions }));
      respond({ errorCode: 0, results: [{ errorCode: 0, logDir, topics: named, totalBytes, usableBytes }] });
    });
  },
);

interface Size {
  readonly partitionIndex: number;
  readonly partitionSize: number;
  readonly offsetLag: number;
  readonly isFutureKey: boolean;
}

function sizeOf(partitionIndex: number, { size: partitionSize }: PartitionDescription): Size {
  return { partitionIndex, partitionSize, offsetLag: 0, isFutureKey: false };
}

/** Returns this node's replicas of the requested partitions, whether it leads or follows them. */
function* routedPartitions(routing: Routing, requested: RequestedTopics): Stepwise<readonly RoutedPartition[]> {
  const routedIn = (topic: TopicRoute, partitions: readonly number[]) =>
    partitions.flatMap((partition) => {
      const route = topic.partitions[partition];
      const handle = route?.followerHandle ?? route?.handle ?? -1;
      const calls = routing.shards[route?.shard ?? -1];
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
