import { connect } from '@millrace/client';
import { schemaRegistry } from '@millrace/client/registry';
import { afterAll, expect, onTestFinished, test } from 'vitest';
import { ProcessCluster } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll } from '../../support/node-process.mjs';
import { countersSchema } from '../../support/order-schemas.js';

removeDirectoriesAfterwards();
afterAll(killAll);

test('a consumer finds each new schema on another node, also after that node is killed', { timeout: 300_000 }, async () => {
  const cluster = await ProcessCluster.start(await newDirectory());
  const registryAt = (...nodeIds: number[]) =>
    schemaRegistry(
      nodeIds.map((nodeId) => cluster.node(nodeId).gateway),
      { requestTimeoutMs: 120_000 },
    );
  const [writing, reading] = [registryAt(1), registryAt(3, 2)];
  const client = await connect(cluster.gateways);
  onTestFinished(() => client.destroy());
  const topic = 'evolving';
  await client.admin.createTopic(topic, { partitions: 1, replicationFactor: 3 });
  const records = client
    .consumer({ topics: [topic], from: 'beginning', valueDeserializer: reading.deserializer() })
    [Symbol.asyncIterator]();
  for (let version = 1; version <= 20; version++) {
    const value = { [`field${version}`]: version };
    const valueSerializer = await writing.serializer({ topic, schema: countersSchema(...Object.keys(value)) });
    await client.producer({ valueSerializer }).send({ topic, value });
    if (version === 10) await cluster.node(3).kill('SIGKILL');
    expect((await records.next()).value?.value).toEqual(value);
  }
});
