import { connect } from '@millrace/client';
import { produce } from '@millrace/protocol/kafka/schema/00-produce';
import { fetch } from '@millrace/protocol/kafka/schema/01-fetch';
import { createTopics } from '@millrace/protocol/kafka/schema/topics';
import { afterAll, expect, test } from 'vitest';
import { ProcessCluster } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { eventually } from '../../support/kafka/cluster.js';
import { KafkaSocket } from '../../support/kafka/socket.js';
import { killAll } from '../../support/node-process.mjs';
import { throwOnError } from '../../support/security/kafka-acls.js';
import { fetchFrom, produceTo } from '../../support/security/kafka-cases.js';

removeDirectoriesAfterwards();
afterAll(killAll);

test("a node's threads share a quota, and every node's events reach the audit topic, also after one is killed", async () => {
  const options = ['--security-enable', '--super-users', 'User:ANONYMOUS', '--audit-log-replication-factor', '3'];
  const cluster = await ProcessCluster.start(await newDirectory(), { options });
  const open = (nodeId: number) => KafkaSocket.open(cluster.addressesOf(nodeId).kafka);
  const createOn = async (nodeId: number, name: string) => {
    const assignments = [{ partitionIndex: 0, brokerIds: [nodeId] }];
    const topics = [{ name, numPartitions: -1, replicationFactor: -1, assignments, configs: [] }];
    const socket = await open(nodeId);
    await eventually(async () => void throwOnError(await socket.request(createTopics, 7, { topics })));
    return { name, topicId: undefined as never };
  };
  const [, topic] = [await createOn(1, 'on-1'), await createOn(2, 'on-2'), await createOn(3, 'on-3')] as const;
  const client = await connect(cluster.addressesOf(1).gateway);
  await client.admin.setQuotas({ user: 'ANONYMOUS' }, { consumer_byte_rate: 1 });
  const first = await open(2);
  await eventually(async () => void throwOnError(await first.request(produce, 12, produceTo(topic, 'x'.repeat(1000)))));
  expect((await first.request(fetch, 12, fetchFrom(topic))).responses).toHaveLength(1);
  // The kernel spreads these over both threads of the node.
  for (let index = 0; index < 12; index++)
    expect((await (await open(2)).request(fetch, 12, fetchFrom(topic))).responses).toEqual([]);
  await client.admin.setQuotas({ user: 'ANONYMOUS' }, { consumer_byte_rate: null });

  const seen = new Set<string>();
  const reading = (async () => {
    for await (const { value } of client.consumer({ topics: ['__audit_log'], from: 'beginning' })) {
      const { node, change, details } = JSON.parse(Buffer.from(value ?? []).toString());
      if (change === 'create-topic') seen.add(`${node} ${details.topic}`);
      if (seen.has('2 later')) break;
    }
  })();
  await eventually(async () => expect([...seen].sort()).toEqual(['1 on-1', '2 on-2', '3 on-3']));
  await cluster.node(3).kill('SIGKILL');
  await createOn(2, 'later');
  await reading;
  await client.close();
});
