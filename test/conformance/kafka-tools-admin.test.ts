import { afterAll, beforeAll, expect, test } from 'vitest';
import { metadataVersions } from '../../ts/model/cluster.js';
import { removeDirectoriesAfterwards } from '../support/directory.js';
import { killAll, type RunningNode } from '../support/node-process.mjs';
import { createTopic, kcat, kcatRead, newNode } from './kafka-clients.js';
import { KafkaTools, killKafkaTools, writeTempFile } from './kafka-tools.js';

// Kafka's command-line tools for topics, configs, offsets and cluster information.

removeDirectoriesAfterwards();

let node: RunningNode;
let tools: KafkaTools;

beforeAll(async () => {
  node = await newNode();
  tools = new KafkaTools(node.kafka);
});

afterAll(killAll);
afterAll(killKafkaTools);

test('kafka-topics creates, lists, describes, grows and deletes a topic', async () => {
  const one = ['--topic', 'operated'];
  const createArgs = ['--create', ...one, '--partitions', '2', '--config', 'retention.ms=100000'];
  expect(await tools.expectSuccess('kafka-topics', createArgs)).toContain('Created topic operated.');
  expect(await tools.expectFailure('kafka-topics', createArgs)).toMatch(/exists/);
  expect(await tools.expectFailure('kafka-topics', ['--create', '--topic', 'bad', '--config', 'retention.ms=soon'])).toMatch(
    /retention\.ms/,
  );
  expect((await tools.expectSuccess('kafka-topics', ['--list'])).split('\n')).toContain('operated');
  const described = await tools.expectSuccess('kafka-topics', ['--describe', ...one]);
  expect(described).toMatch(/PartitionCount: 2\s+ReplicationFactor: 1\s+Configs: retention\.ms=100000/);
  expect(described).toMatch(/Partition: 1\s+Leader: 1\s+Replicas: 1\s+Isr: 1/);
  await tools.expectSuccess('kafka-topics', ['--alter', ...one, '--partitions', '3']);
  expect(await tools.expectSuccess('kafka-topics', ['--describe', ...one])).toContain('PartitionCount: 3');
  expect(await tools.expectFailure('kafka-topics', ['--alter', ...one, '--partitions', '1'])).toMatch(
    /InvalidPartitions|already has 3 partition/,
  );
  for (const state of ['--under-replicated-partitions', '--unavailable-partitions', '--under-min-isr-partitions'])
    expect(await tools.expectSuccess('kafka-topics', ['--describe', state])).toBe('');
  await tools.expectSuccess('kafka-topics', ['--delete', ...one]);
  expect(await tools.expectFailure('kafka-topics', ['--describe', ...one])).toMatch(/does not exist/);
});

test('kafka-configs sets, shows and removes topic configs, and shows broker configs', async () => {
  await createTopic(node.gateway, 'configured');
  const topic = ['--entity-type', 'topics', '--entity-name', 'configured'];
  const broker = ['--entity-type', 'brokers', '--entity-name', '1'];
  await tools.expectSuccess('kafka-configs', ['--alter', ...topic, '--add-config', 'retention.ms=200000,cleanup.policy=compact']);
  const described = await tools.expectSuccess('kafka-configs', ['--describe', ...topic]);
  expect(described).toContain('retention.ms=200000 sensitive=false synonyms={DYNAMIC_TOPIC_CONFIG:retention.ms=200000');
  expect(described).toContain('cleanup.policy=compact');
  await tools.expectSuccess('kafka-configs', ['--alter', ...topic, '--delete-config', 'cleanup.policy']);
  expect(await tools.expectSuccess('kafka-configs', ['--describe', ...topic])).not.toContain('cleanup.policy');
  expect(await tools.expectSuccess('kafka-configs', ['--describe', ...topic, '--all'])).toContain('cleanup.policy=delete');
  expect(await tools.expectFailure('kafka-configs', ['--alter', ...topic, '--add-config', 'retention.ms=soon'])).toMatch(
    /not "soon"/,
  );
  expect(await tools.expectSuccess('kafka-configs', ['--describe', ...broker, '--all'])).toContain(
    'auto.create.topics.enable=true',
  );
  const alterArgs = ['--alter', ...broker, '--add-config', 'log.retention.ms=1'];
  expect(await tools.expectFailure('kafka-configs', alterArgs)).toMatch(/set it for all nodes/);
  const staticArgs = ['--alter', ...broker, '--add-config', 'num.partitions=2'];
  expect(await tools.expectFailure('kafka-configs', staticArgs)).toMatch(/millrace\.config\.json/);
});

test('kafka-configs changes a setting for all brokers and for one, and the level of the root logger', async () => {
  const configs = (...args: readonly string[]) => tools.expectSuccess('kafka-configs', args);
  const broker = ['--entity-type', 'brokers', '--entity-name', '1'];
  const logger = ['--entity-type', 'broker-loggers', '--entity-name', '1'];
  await configs('--alter', '--entity-type', 'brokers', '--entity-default', '--add-config', 'max.connections=5000');
  await configs('--alter', ...broker, '--add-config', 'max.connections=4000');
  expect(await configs('--describe', ...broker)).toContain(
    'max.connections=4000 sensitive=false synonyms={DYNAMIC_BROKER_CONFIG:max.connections=4000, DYNAMIC_DEFAULT_BROKER_CONFIG:max.connections=5000, DEFAULT_CONFIG:max.connections=',
  );
  await configs('--alter', ...logger, '--add-config', 'root=ERROR');
  expect(await configs('--describe', ...logger)).toContain('root=ERROR');
});

test('kafka-get-offsets, kafka-delete-records and kafka-log-dirs report and change offsets correctly', async () => {
  await createTopic(node.gateway, 'measured', {}, 2);
  await createTopic(node.gateway, 'unwritten');
  await kcat(node.kafka, ['-P', '-t', 'measured', '-p', '0'], 'a\nb\nc\n');
  const [first] = await kcatRead(node.kafka, 'measured');
  const offsets = async (...args: string[]) =>
    (await tools.expectSuccess('kafka-get-offsets', ['--topic', ...args])).trim().split('\n');
  expect(await offsets('measured')).toEqual(['measured:0:3', 'measured:1:0']);
  expect(await offsets('measured', '--time', 'earliest')).toEqual(['measured:0:0', 'measured:1:0']);
  expect((await offsets('measured', '--time', `${first?.ts}`)).at(0)).toBe('measured:0:0');
  expect((await offsets('measured', '--time', 'max-timestamp')).at(0)).toMatch(/^measured:0:[012]$/);
  expect(await offsets('unwritten', '--time', '-1')).toEqual(['unwritten:0:0']);
  expect(await offsets('measured', '--time', 'earliest-pending-upload')).toEqual(['']);
  expect(await tools.expectFailure('kafka-get-offsets', ['--topic', 'nowhere'])).toMatch(/Could not match/);
  const partitions = [{ topic: 'measured', partition: 0, offset: 2 }];
  const cut = await writeTempFile(JSON.stringify({ version: 1, partitions }));
  expect(await tools.expectSuccess('kafka-delete-records', ['--offset-json-file', cut])).toContain(
    'partition: measured-0\tlow_watermark: 2',
  );
  expect(await offsets('measured', '--time', '-2')).toEqual(['measured:0:2', 'measured:1:0']);
  const dirs =
    (await tools.expectSuccess('kafka-log-dirs', ['--describe', '--topic-list', 'measured'])).trim().split('\n').at(-1) ?? '';
  const { brokers } = JSON.parse(dirs);
  expect(brokers).toMatchObject([{ broker: 1, logDirs: [{ error: null, partitions: [{}, {}] }] }]);
});

test('kafka-broker-api-versions, kafka-cluster and kafka-features describe the node', async () => {
  const versions = await tools.expectSuccess('kafka-broker-api-versions', []);
  expect(versions).toMatch(/\(id: 1 rack: null isFenced: false\)/);
  expect(versions).toMatch(/Fetch\(1\): 4 to 18 \[usable: 18\]/);
  expect(versions).not.toContain('UNKNOWN');
  expect(await tools.expectSuccess('kafka-cluster', ['cluster-id'])).toMatch(/^Cluster ID: \S{22}$/m);
  expect(await tools.expectSuccess('kafka-cluster', ['list-endpoints'])).toMatch(
    /^1 +127\.0\.0\.1 +\d+ +null +unfenced +broker/m,
  );
  const features = await tools.expectSuccess('kafka-features', ['describe']);
  expect(
    Array.from(features.matchAll(/^Feature: (\S+).*FinalizedVersionLevel: (\d+)/gm), ([, name, level]) => `${name}=${level}`),
  ).toEqual(['group.version=1', `millrace.metadata.version=${metadataVersions.max}`, 'share.version=1', 'transaction.version=2']);
});

test('kafka-configs sets and deletes a SCRAM credential', async () => {
  const alter = ['--alter', '--entity-type', 'users', '--entity-name', 'alice'];
  await tools.expectSuccess('kafka-configs', [...alter, '--add-config', 'SCRAM-SHA-256=[password=secret]']);
  const deletion = [...alter, '--delete-config', 'SCRAM-SHA-256'];
  await tools.expectSuccess('kafka-configs', deletion);
  expect(await tools.expectFailure('kafka-configs', deletion)).toContain('does not exist');
});

test('kafka-metadata-quorum shows a quorum of one, and there is nothing to elect or reassign', async () => {
  expect(await tools.expectSuccess('kafka-metadata-quorum', ['describe', '--status'])).toMatch(/^LeaderId: +1$/m);
  expect(await tools.expectSuccess('kafka-leader-election', ['--election-type', 'preferred', '--all-topic-partitions'])).toBe('');
  expect(await tools.expectSuccess('kafka-reassign-partitions', ['--list'])).toContain('No partition reassignments found.');
});

test.each([
  ['kafka-delegation-tokens', ['--describe', '--command-config', '/dev/null'], 'DESCRIBE_DELEGATION_TOKEN'],
  ['kafka-features', ['upgrade', '--release-version', '4.2'], 'UPDATE_FEATURES'],
] as const)('%s reports that the node does not support its API', async (tool, args, api) => {
  expect(await tools.expectFailure(tool, args)).toContain(`does not support ${api}`);
});

test.each([['--list'], ['--add', '--allow-principal', 'User:any', '--operation', 'Read', '--topic', 'any']])(
  'kafka-acls %s reports that security is disabled',
  async (...args) => {
    expect(await tools.expectFailure('kafka-acls', args)).toContain('SecurityDisabledException');
  },
);

test('kafka-producer-perf-test sends in transactions, and kafka-transactions lists its id', async () => {
  const args = ['--topic', 'any', '--num-records', '1', '--record-size', '1', '--throughput', '-1', '--transactional-id', 'any'];
  expect(await tools.expectSuccess('kafka-producer-perf-test', args)).toMatch(/^1 records sent/m);
  expect(await tools.expectSuccess('kafka-transactions', ['list'])).toMatch(/^any\s+1\s+\d+\s+CompleteCommit/m);
});
