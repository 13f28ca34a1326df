import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import { produce } from '@millrace/protocol/kafka/schema/00-produce';
import { fetch } from '@millrace/protocol/kafka/schema/01-fetch';
import { afterAll, expect, test } from 'vitest';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { freeze } from '../../support/freeze.js';
import { KafkaCluster, untilSettled } from '../../support/kafka/cluster.js';
import { killAll } from '../../support/node-process.mjs';
import { batchOf } from '../../support/store.js';

removeDirectoriesAfterwards();
afterAll(killAll);

test("a leader that wakes up after a freeze does not report its successor's offsets as out of range", async () => {
  const cluster = await KafkaCluster.start();
  const { controllerId: frozen } = await cluster.metadataOf(1, []);
  const [successor, third] = [(frozen % 3) + 1, ((frozen + 1) % 3) + 1];
  const { name, topicId } = await cluster.createTopic('t', [frozen, successor, third]);
  const errorAt = async (nodeId: number, fetchOffset: number) => {
    const topics = [{ topicId, partitions: [{ partition: 0, fetchOffset, partitionMaxBytes: 1000 }] }];
    const { responses } = await cluster.socket(nodeId).request(fetch, 17, { maxWaitMs: 0, minBytes: 1, topics });
    return responses[0]?.partitions[0]?.errorCode;
  };
  expect(await errorAt(frozen, 2)).toBe(kafkaErrors.OFFSET_OUT_OF_RANGE.code);

  const { pid } = cluster.processes.node(frozen);
  await freeze(pid);
  await expect.poll(() => cluster.partitionOf(name, successor), untilSettled).toMatchObject({ leaderId: successor });
  const topicData = [{ topicId, partitionData: [{ index: 0, records: batchOf(['a', 'b', 'c']) }] }];
  const append = async () => (await cluster.request(successor, produce, { acks: -1, timeoutMs: 30_000, topicData })).responses;
  await expect.poll(append, untilSettled).toMatchObject([{ partitionResponses: [{ errorCode: 0 }] }]);

  // The request waits in the socket, so the node reads it before it can learn of anything.
  const error = errorAt(frozen, 2);
  await cluster.metadataOf(successor, []);
  process.kill(pid, 'SIGCONT');
  expect(await error).toBe(kafkaErrors.NOT_LEADER_OR_FOLLOWER.code);
}, 120_000);
