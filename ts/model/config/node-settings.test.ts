import { expect, test } from 'vitest';
import type { ClusterNode } from '../cluster.js';
import { readBrokerConfig } from './broker-config-reader.js';
import { allNodes, type ClusterNodeConfigs, currentSetting } from './node-configs.js';
import { describeNodeSettings, nodeSettings } from './node-settings.js';
import { topicDefaultsOf } from './topic-defaults.js';

function configOf(options: Record<string, string>) {
  const config = readBrokerConfig({ options });
  if (!config.ok) throw new Error(config.error);
  return config.value;
}

function settingsOf(options: Record<string, string>, nodesCount = 1, nodeConfigs: ClusterNodeConfigs = new Map()) {
  const config = configOf(options);
  const nodes = Array.from({ length: nodesCount }, (_, index) => ({ nodeId: index + 1 }) as ClusterNode);
  const cluster = {
    nodes,
    nodeConfigs,
    topicDefaults: topicDefaultsOf(config),
    topic: () => undefined,
    configsOf: () => undefined,
  };
  const described = describeNodeSettings(1, { settings: nodeSettings(config), logLevel: 'info' }, cluster);
  return new Map(described.map((setting) => [setting.name, setting]));
}

test('lists settings under Millrace and Kafka names and reports whether each is a default', () => {
  const settings = settingsOf({
    'node-id': '7',
    kafka: '127.0.0.1:1,[::1]:2',
    'kafka-advertised': 'broker.example:19092,other.example:2',
    quorum: '7@127.0.0.1:9000,8@[::1]:9000',
    peer: '127.0.0.1:9000',
    origins: 'https://a.example,https://b.example',
    'num.partitions': '4',
  });
  const value = (name: string) => settings.get(name)?.value;
  expect([value('node-id'), value('broker.id'), value('num.partitions')]).toEqual(['7', '7', '4']);
  expect([value('listeners'), value('kafka')]).toEqual(['PLAINTEXT://127.0.0.1:1,PLAINTEXT://[::1]:2', '127.0.0.1:1,[::1]:2']);
  expect(value('advertised.listeners')).toBe('PLAINTEXT://broker.example:19092,PLAINTEXT://other.example:2');
  expect([value('quorum'), value('origins')]).toEqual(['7@127.0.0.1:9000,8@[::1]:9000', 'https://a.example,https://b.example']);
  expect([value('delete.topic.enable'), value('log.retention.ms'), value('shards')]).toEqual(['true', '604800000', null]);
  expect(settings.get('num.partitions')).toMatchObject({ source: 'static', type: 'int' });
  expect(settings.get('auto.create.topics.enable')).toMatchObject({ source: 'default', type: 'boolean' });
  expect(['kafka', 'gateway', 'journal'].map((name) => settings.get(name)?.source)).toEqual(['static', 'default', 'default']);
});

test('shows the effective topic defaults whatever unit they were given in', () => {
  const settings = settingsOf({ 'log.retention.hours': '1', 'log.cleanup.policy': 'compact' });
  expect(settings.get('log.retention.ms')).toMatchObject({ value: '3600000', source: 'static', type: 'long' });
  expect(settings.get('log.retention.minutes')).toMatchObject({ value: null, source: 'default' });
  expect(settings.get('log.retention.hours')).toMatchObject({ value: '1', source: 'static', type: 'long' });
  expect(settings.get('log.cleanup.policy')).toMatchObject({ value: 'compact', source: 'static', type: 'list' });
  expect(settings.get('log.roll.ms')).toMatchObject({ value: '604800000', source: 'default' });
  const hoursFor = (ms: string) => settingsOf({ 'log.retention.ms': ms }).get('log.retention.hours')?.value;
  expect(['7200000', '1', '-1'].map(hoursFor)).toEqual(['2', '1', '-1']);
});

test('lists each setting once, sorted by name', () => {
  const names = nodeSettings(configOf({})).map(({ name }) => name);
  expect(names).toEqual([...new Set(names)].sort());
});

test.each([
  [1, {}, ['1', '1', '1', '1', '1']],
  [2, {}, ['1', '1', '1', '1', '1']],
  [3, {}, ['2', '2', '3', '3', '3']],
  [7, {}, ['2', '2', '3', '3', '3']],
  [2, { 'default.replication.factor': '2' }, ['2', '1', '2', '1', '1']],
  [1, { 'min.insync.replicas': '3' }, ['3', '1', '1', '1', '1']],
])('%i nodes with %j report the minimums and replication factors %j', (nodesCount, options, expected) => {
  const settings = settingsOf(options, nodesCount);
  const factors = ['default', 'offsets.topic', 'transaction.state.log'].map((name) => `${name}.replication.factor`);
  const names = ['min.insync.replicas', 'transaction.state.log.min.isr', ...factors];
  expect(names.map((name) => settings.get(name)?.value)).toEqual(expected);
});

test('a dynamic config lists the value of every source, in order of precedence, under both of its names', () => {
  const nodeConfigs = new Map([allNodes, 1, 2].map((nodeId) => [nodeId, { 'connections-max': String(100 + nodeId) }]));
  const settings = settingsOf({ 'connections-max': '50' }, 2, nodeConfigs);
  for (const name of ['connections-max', 'max.connections']) {
    expect(settings.get(name)).toMatchObject({ value: '101', source: 'node', changeable: 'node' });
    expect(settings.get(name)?.values.map(({ value, source }) => `${source} ${value}`)).toEqual([
      'node 101',
      'cluster 100',
      'static 50',
      'default 10000',
    ]);
  }
});

test('the current value of a limit is a number, or undefined once the limit is lifted', () => {
  const name = 'connections-per-address-max';
  const config = configOf({ [name]: '5' });
  const current = (configs: Record<string, string>) =>
    currentSetting(config, { nodeConfigs: new Map([[allNodes, configs]]) }, name);
  expect([current({}), current({ [name]: '7' }), current({ [name]: '2147483647' })]).toEqual([5, 7, undefined]);
});

test("reports the log cleaner's defaults for the node's drives, because Kafka's tools fail on null", () => {
  const settings = settingsOf({ data: '/a,/b,/c' });
  expect(settings.get('log.cleaner.threads')).toMatchObject({ value: '3', source: 'default' });
  expect(settings.get('log.cleaner.dedupe.buffer.size')).toMatchObject({ value: String(3 * 2 ** 27), source: 'default' });
});
