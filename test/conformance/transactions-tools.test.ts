import { once } from 'node:events';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { removeDirectoriesAfterwards } from '../support/directory.js';
import { killDrivers } from '../support/driver.mjs';
import { KafkaCluster } from '../support/kafka/cluster.js';
import { killAll } from '../support/node-process.mjs';
import { installTransactor } from '../support/transactions/transactors.mjs';
import { createTopic, kcat } from './kafka-clients.js';
import { KafkaTools, killKafkaTools, spawnKafkaTool } from './kafka-tools.js';
import { bootstrapOf, crashNode, transactionCoordinatorOf, transactionOptions } from './transaction-cluster.js';

// Kafka's tools for transactions, on three nodes.

const pollOptions = { timeout: 120_000, interval: 500 };

let cluster: KafkaCluster;
let kafka: string;

removeDirectoriesAfterwards();
afterAll(killAll);
afterAll(killDrivers);
afterAll(killKafkaTools);

beforeAll(async () => {
  cluster = await KafkaCluster.start(transactionOptions);
  kafka = bootstrapOf(cluster);
});

/** The values of one partition. kcat reads committed records by default. */
async function valuesOf(topic: string, partition: number, ...more: readonly string[]): Promise<readonly string[]> {
  const options = ['-C', '-t', topic, '-p', String(partition), '-e', '-q', '-X', 'fetch.wait.max.ms=10', ...more];
  return (await kcat(kafka, options)).split('\n').slice(0, -1);
}

test('kafka-transactions lists, describes and aborts an open transaction, and does not take it for hanging', async () => {
  const tools = new KafkaTools(kafka);
  /** The cells of a table's rows. */
  const run = async (...args: readonly string[]) => {
    const [, ...rows] = (await tools.expectSuccess('kafka-transactions', args)).trim().split('\n');
    return rows.map((row) => row.trim().split(/\s+/));
  };
  await cluster.createTopic('held', [1, 2, 3]);
  const driver = (await installTransactor('java'))(kafka);
  await kcat(kafka, ['-P', '-t', 'held'], 'before\n');
  await driver.call('init', { id: 'holder', timeoutMs: 600_000 });
  await driver.call('begin');
  await driver.call('send', { writes: [{ topic: 'held', partition: 0, key: null, value: 'open' }] });
  await driver.kill();
  await kcat(kafka, ['-P', '-t', 'held'], 'after\n');
  expect(await valuesOf('held', 0)).toEqual(['before']);

  const coordinator = String(await transactionCoordinatorOf(cluster, 'holder'));
  const [number, partition] = [expect.stringMatching(/^\d+$/), ['--topic', 'held', '--partition', '0']];
  const listed = await run('list');
  expect(listed).toEqual([['holder', coordinator, number, 'Ongoing']]);
  const producerId = listed[0]?.[2];
  expect(await run('describe', '--transactional-id', 'holder')).toEqual([
    [coordinator, 'holder', producerId, '0', 'Ongoing', '600000', number, number, 'held-0'],
  ]);
  expect(await run('describe-producers', ...partition)).toEqual([[producerId, '0', '-1', '0', number, '1']]);
  expect(await run('find-hanging', '--broker-id', '1', '--max-transaction-timeout', '0')).toEqual([]);
  await run('abort', ...partition, '--start-offset', '1');
  expect(await valuesOf('held', 0)).toEqual(['before', 'after']);
});

/** Kafka's own system test for transactions: copiers that abort at random, and are killed and restarted. */
test('TransactionalMessageCopier copies every record once and in order while copiers and nodes are killed', async () => {
  const partitions = [0, 1];
  const values = Array.from({ length: 12_000 }, (_, number) => String(number));
  for (const topic of ['input', 'output']) await createTopic(cluster.processes.node(1).gateway, topic, {}, partitions.length);
  await cluster.untilMetadataApplied();
  for (const partition of partitions)
    await kcat(kafka, ['-P', '-t', 'input', '-p', `${partition}`, '-X', 'enable.idempotence=true'], `${values.join('\n')}\n`);

  let output = '';
  const startCopier = async (partition: number, transactionSize: number) => {
    const copier = await spawnKafkaTool('transactional-message-copier', kafka, [
      ...['--input-topic', 'input', '--input-partition', `${partition}`, '--output-topic', 'output'],
      ...['--transactional-id', `copier-${partition}`, '--consumer-group', 'copiers', '--transaction-size', `${transactionSize}`],
      ...['--enable-random-aborts', '--use-group-metadata'],
    ]);
    copier.stdout.resume();
    copier.stderr.setEncoding('utf8').on('data', (text: string) => (output += text));
    return { copier, closed: once(copier, 'close') };
  };
  const copiedCount = async () => (await valuesOf('output', 0)).length;
  const progress = async () => {
    const before = await copiedCount();
    await expect.poll(copiedCount, { ...pollOptions, message: output }).toBeGreaterThan(before);
  };
  for (const nodeId of cluster.processes.nodeIds) {
    // Small transactions, so that a copier does not run out of input before it is killed.
    const running = await Promise.all(partitions.map((partition) => startCopier(partition, 3)));
    await progress();
    await crashNode(cluster, nodeId, async () => {
      await progress();
      for (const { copier } of running) expect(copier.kill('SIGKILL'), output).toBe(true);
    });
  }
  const last = await Promise.all(partitions.map((partition) => startCopier(partition, 500)));
  for (const { closed } of last) expect(await closed, output).toEqual([0, null]);
  for (const partition of partitions) await expect.poll(() => valuesOf('output', partition), pollOptions).toEqual(values);
  expect((await valuesOf('output', 0, '-X', 'isolation.level=read_uncommitted')).length).toBeGreaterThan(values.length);
}, 400_000);
