import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import { alterReplicaLogDirs } from '@millrace/protocol/kafka/schema/34-alter-replica-log-dirs';
import { apiHandler } from './handler.js';
import { routeIn } from './leadership.js';

/**
 * A node has one log directory, so nothing ever moves. `kafka-reassign-partitions` sends this request for a plan that names
 * directories, such as the rollback plan that it prints.
 */
export const alterReplicaLogDirsHandler = apiHandler(
  alterReplicaLogDirs,
  ({ operations: { routing, node } }, { dirs }, respond) => {
    const { view } = routing;
    const logDir = node.disk().path;
    const errorOf = (path: string, topic: string, partition: number) => {
      if (path !== logDir) return kafkaErrors.LOG_DIR_NOT_FOUND.code;
      return routeIn(view, topic, partition)?.replicas.includes(view.nodeId) === true
        ? 0
        : kafkaErrors.REPLICA_NOT_AVAILABLE.code;
    };
    const results = dirs.flatMap(({ path, topics }) =>
      topics.map(({ name, partitions }) => ({
        topicName: name,
        partitions: partitions.map((partitionIndex) => ({ partitionIndex, errorCode: errorOf(path, name, partitionIndex) })),
      })),
    );
    respond({ results });
  },
);
