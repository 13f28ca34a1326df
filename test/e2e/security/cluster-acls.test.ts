import { produce } from '@millrace/protocol/kafka/schema/00-produce';
import { fetch } from '@millrace/protocol/kafka/schema/01-fetch';
import { describeAcls } from '@millrace/protocol/kafka/schema/acls';
import { createTopics } from '@millrace/protocol/kafka/schema/topics';
import { afterAll, expect, test } from 'vitest';
import { ProcessCluster } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { eventually } from '../../support/kafka/cluster.js';
import { KafkaSocket } from '../../support/kafka/socket.js';
import { killAll } from '../../support/node-process.mjs';
import { aclOf, addAcls, anyAcl, errorsIn, fieldsIn, throwOnError } from '../../support/security/kafka-acls.js';
import { fetchFrom, produceTo } from '../../support/security/kafka-cases.js';

removeDirectoriesAfterwards();
afterAll(killAll);

const denied = ['TOPIC_AUTHORIZATION_FAILED'];

// The client is anonymous. It is let in by `allow.everyone.if.no.acl.found`, until an ACL covers its topics.
test('an ACL takes effect on every thread of every node, and on a node that was down from its first request', async () => {
  const options = ['--security-enable', '--allow-everyone-if-no-acl-found'];
  const cluster = await ProcessCluster.start(await newDirectory(), { options });
  const connect = (nodeId: number) => KafkaSocket.open(cluster.addressesOf(nodeId).kafka);
  const admin = await connect(1);
  const topicOn = async (nodeId: number) => {
    const name = `on-${nodeId}`;
    const topics = [
      { name, numPartitions: -1, replicationFactor: -1, assignments: [{ partitionIndex: 0, brokerIds: [nodeId] }], configs: [] },
    ];
    const [created] = throwOnError(await admin.request(createTopics, 7, { topics })).topics;
    return { name, topicId: created?.topicId as never };
  };
  const topics = await Promise.all(cluster.nodeIds.map(topicOn));
  // The kernel spreads the connections over both threads of a node. The second request of each kind uses a grant.
  const clients = await Promise.all(
    topics.slice(0, 2).flatMap((topic, index) =>
      Array.from({ length: 6 }, async () => {
        const socket = await connect(index + 1);
        for (const _ of [1, 2])
          await eventually(async () => void throwOnError(await socket.request(produce, 12, produceTo(topic))));
        throwOnError(await socket.request(fetch, 12, fetchFrom(topic)));
        return { socket, topic };
      }),
    ),
  );
  // Only a revocation can end these fetches within the test's time limit.
  const waiting = clients.map(({ socket, topic }) =>
    socket.request(fetch, 12, { ...fetchFrom(topic, 0, 200_000), minBytes: 1 << 20 }),
  );
  await cluster.node(3).kill('SIGTERM');
  const acl = aclOf('topic', 'on-', 'all', { patternType: 'prefixed', principal: 'User:*', permission: 'deny' });
  await eventually(() => addAcls(admin, [acl]));
  for (const response of await Promise.all(waiting)) expect(fieldsIn(response, /^records$/)).toMatchObject([{ length: 0 }]);
  for (const { socket, topic } of clients) {
    expect(errorsIn(await socket.request(produce, 12, produceTo(topic)))).toEqual(denied);
    expect(errorsIn(await socket.request(fetch, 12, fetchFrom(topic)))).toEqual(denied);
  }
  await cluster.start(3);
  const returned = await connect(3);
  for (const topic of topics) expect(errorsIn(await returned.request(fetch, 12, fetchFrom(topic)))).toEqual(denied);
  expect(fieldsIn(await returned.request(describeAcls, 3, anyAcl), /^resourceName$/)).toEqual(['on-']);
});
