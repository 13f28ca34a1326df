import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import { produce } from '@millrace/protocol/kafka/schema/00-produce';
import { fetch } from '@millrace/protocol/kafka/schema/01-fetch';
import { offsetForLeaderEpoch } from '@millrace/protocol/kafka/schema/23-offset-for-leader-epoch';
import { afterAll, expect, test } from 'vitest';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { freeze } from '../../support/freeze.js';
import { KafkaCluster, untilSettled } from '../../support/kafka/cluster.js';
import { KafkaSocket } from '../../support/kafka/socket.js';
import { killAll } from '../../support/node-process.mjs';
import { batchOf } from '../../support/store.js';

removeDirectoriesAfterwards();
afterAll(killAll);

test("a leader that wakes up after a freeze does not report its successor's offsets and epochs as unknown", async () => {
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
  const socket = await KafkaSocket.open(cluster.addressOf(frozen));
  const endOfLaterEpoch = async () => {
    const topics = [{ topic: name, partitions: [{ partition: 0, leaderEpoch: 1 }] }];
    return (await socket.request(offsetForLeaderEpoch, 4, { topics })).topics[0]?.partitions[0];
  };
  expect(await endOfLaterEpoch()).toMatchObject({ errorCode: 0, endOffset: -1 });

  const { pid } = cluster.processes.node(frozen);
  await freeze(pid);
  await expect.poll(() => cluster.partitionOf(name, successor), untilSettled).toMatchObject({ leaderId: successor });
  const topicData = [{ topicId, partitionData: [{ index: 0, records: batchOf(['a', 'b', 'c']) }] }];
  const append = async () => (await cluster.request(successor, produce, { acks: -1, timeoutMs: 30_000, topicData })).responses;
  await expect.poll(append, untilSettled).toMatchObject([{ partitionResponses: [{ errorCode: 0 }] }]);

  // The requests wait in their sockets, so the node reads them before it can learn of anything.
  const [error, end] = [errorAt(frozen, 2), endOfLaterEpoch()];
  await cluster.metadataOf(successor, []);
  process.kill(pid, 'SIGCONT');
  expect(await error).toBe(kafkaErrors.NOT_LEADER_OR_FOLLOWER.code);
  expect((await end)?.errorCode).toBe(kafkaErrors.NOT_LEADER_OR_FOLLOWER.code);
}, 120_000);
