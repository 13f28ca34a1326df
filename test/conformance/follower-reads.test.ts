import { afterAll, beforeAll, expect, test } from 'vitest';
import { type Client, connect } from '../../ts/sdk/node/index.js';
import { removeDirectoriesAfterwards } from '../support/directory.js';
import { killDrivers } from '../support/driver.mjs';
import { eventually, KafkaCluster } from '../support/kafka/cluster.js';
import { currentMetricsOf, totalOf } from '../support/metrics.js';
import { killAll } from '../support/node-process.mjs';
import { openJava } from './java.js';
import { runToExit, spawnKcat } from './kafka-clients.js';

// The Java consumer and librdkafka with client.rack and read_committed (KIP-392). Node N is in the rack "rack-N". Node 1
// leads each topic, and the consumers are in node 2's rack.

let cluster: KafkaCluster;
let sdk: Client;

removeDirectoriesAfterwards();
beforeAll(async () => {
  const fewPartitions = ['--offsets-topic-num-partitions', '3', '--transaction-state-log-num-partitions', '3'];
  cluster = await KafkaCluster.start(fewPartitions);
  sdk = await connect(cluster.processes.gateways);
});
afterAll(async () => {
  await Promise.all([sdk?.destroy(), killDrivers()]);
  killAll();
});

/** Starts a consumer, and returns a function that gives the values that it has read. */
type StartConsumer = (topic: string) => Promise<() => Promise<readonly string[]>>;

const startJava: StartConsumer = async (topic) => {
  const driver = await openJava('KafkaClient', cluster.addressOf(1));
  const group = await cluster.groupCoordinatedBy(1, topic);
  await driver.call('join', { member: 'near', group, topic, rack: 'rack-2', sessionMs: 30_000 });
  return async () => (await driver.call<{ values: string[] }>('member', { member: 'near' })).values;
};

const startKcat: StartConsumer = async (topic) => {
  const settings = ['client.rack=rack-2', 'isolation.level=read_committed'].flatMap((setting) => ['-X', setting]);
  const child = spawnKcat(cluster.addressOf(1), ['-C', '-t', topic, '-o', 'beginning', '-u', '-q', '-E', '-c', '3', ...settings]);
  let out = '';
  child.stdout.on('data', (chunk) => {
    out += chunk;
  });
  void runToExit(child);
  return async () => out.split('\n').slice(0, -1);
};

const fetchedFromFollower = async (nodeId: number) =>
  totalOf('millrace_gateway_kafka_follower_fetch_bytes_total', await currentMetricsOf(cluster.processes.node(nodeId).url));

test.for([
  ['java', startJava],
  ['kcat', startKcat],
] as const)(
  '%s reads committed records from the follower in its rack, and from the leader once that has died',
  async ([topic, startConsumer]) => {
    await cluster.createTopic(topic, [1, 2, 3]);
    const producer = sdk.producer({ transactionalId: topic });
    const commit = (value: string) => producer.transaction((tx) => tx.send({ topic, value }));
    const [first, second] = ['a'.repeat(10_000), 'b'.repeat(10_000)];
    const before = await fetchedFromFollower(2);
    await commit(first);
    const read = await startConsumer(topic);
    const untilRead = (values: readonly string[]) => eventually(async () => expect(await read()).toEqual(values));
    await untilRead([first]);
    const aborted = producer.transaction(async (tx) => {
      await tx.send({ topic, value: 'aborted' });
      throw new Error('abort it');
    });
    await expect(aborted).rejects.toThrow('abort it');
    await commit(second);
    await untilRead([first, second]);
    expect((await fetchedFromFollower(2)) - before).toBeGreaterThan(first.length + second.length);
    expect(await fetchedFromFollower(3)).toBe(0);

    await cluster.kill(2);
    await commit('c');
    await untilRead([first, second, 'c']);
    await cluster.restart(2);
  },
);
