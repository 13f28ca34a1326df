import { type Client, connect } from '@millrace/client';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { removeDirectoriesAfterwards } from '../support/directory.js';
import { type Driver, killDrivers } from '../support/driver.mjs';
import { eventually, KafkaCluster } from '../support/kafka/cluster.js';
import { currentMetricsOf, totalOf } from '../support/metrics.js';
import { killAll } from '../support/node-process.mjs';
import { openJava } from './java.js';
import { runToExit, spawnKcat, waitingFetches } from './kafka-clients.js';
import { openPythonClient } from './python-environment.js';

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

async function startMember(driver: Driver, topic: string): ReturnType<StartConsumer> {
  const group = await cluster.groupCoordinatedBy(1, topic);
  await driver.call('join', { member: 'near', group, topic, rack: 'rack-2', sessionMs: 30_000 });
  return async () => (await driver.call<{ values: string[] }>('member', { member: 'near' })).values;
}

const startJava: StartConsumer = async (topic) => startMember(await openJava('KafkaClient', cluster.addressOf(1)), topic);
const startConfluent: StartConsumer = async (topic) =>
  startMember(await openPythonClient('confluent', cluster.addressOf(1)), topic);

const startKcat: StartConsumer = async (topic) => {
  const settings = ['client.rack=rack-2', 'isolation.level=read_committed', 'fetch.wait.max.ms=30000'].flatMap((setting) => [
    '-X',
    setting,
  ]);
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

// kcat's librdkafka 2.0 does not leave a follower that has died, so it is tested with one that stops and redirects it.
test.for([
  ['java', 'SIGKILL', startJava],
  ['java', 'SIGTERM', startJava],
  ['confluent-kafka', 'SIGKILL', startConfluent],
  ['kcat', 'SIGTERM', startKcat],
] as const)(
  '%s reads committed records from the follower in its rack, and from the leader after %s',
  async ([name, signal, startConsumer]) => {
    const topic = `${name}-${signal}`;
    await cluster.createTopic(topic, [1, 2, 3]);
    const producer = sdk.producer({ transactionalId: topic });
    const commit = (value: string) => producer.transaction((tx) => tx.send({ topic, value }));
    const [first, second] = ['a'.repeat(500), 'b'.repeat(500)];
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

    await eventually(async () => expect(await waitingFetches(cluster.processes.node(2))).toBeGreaterThan(0));
    await cluster.kill(2, signal);
    await commit('c');
    await untilRead([first, second, 'c']);
    await killDrivers();
    await cluster.restart(2);
  },
);
