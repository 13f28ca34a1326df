import { readFileSync } from 'node:fs';
import { checkTopicConfig, type TopicConfigKey, type TopicConfigRow, topicConfigs } from '@millrace/protocol/topic-config';
import { expect, test } from 'vitest';

interface KafkaConfig {
  readonly name: string;
  readonly type: string;
  readonly default: string;
  /**
   * The valid values as Kafka's validator prints them: "[1,...]", "[0,...,1]", "[1,...,9] or -1" or "[a, b]". Null means
   * any value of the type.
   */
  readonly valid: string | null;
  /** The name of the equivalent broker config. */
  readonly synonym: string | null;
}

const golden = readFileSync(new URL('../../../fixtures/kafka/topic-configs.json', import.meta.url), 'utf8');
const kafkaConfigs = JSON.parse(golden) as readonly KafkaConfig[];

const definitions: Readonly<Record<string, TopicConfigRow>> = topicConfigs;
const typeNames = { int: 'INT', long: 'LONG', double: 'DOUBLE', boolean: 'BOOLEAN', list: 'LIST', choice: 'STRING' } as const;

/** Deliberate differences from Kafka: Millrace syncs by default, wants two in-sync replicas and accepts smaller segments. */
const otherDefaults: Readonly<Record<string, string>> = { 'flush.messages': '1', 'min.insync.replicas': '2' };
const otherMinima: Readonly<Record<string, string>> = { 'segment.bytes': '14' };

test('defines the same topic configs as Kafka, plus those that Kafka lacks', () => {
  const added = [
    'key.index',
    'key.partitioner',
    'key.ttl.ms',
    'record.validation',
    'read.only',
    'confluent.key.schema.validation',
    'confluent.value.schema.validation',
    'mirror.link',
  ];
  const advice = 'a config that Kafka lacks must be listed in `added` in this test';
  expect(Object.keys(definitions).sort(), advice).toEqual([...kafkaConfigs.map(({ name }) => name), ...added].sort());
});

test.each(kafkaConfigs)('$name has Kafka’s type, default and synonym', ({ name, type, default: fallback, synonym }) => {
  const definition = definitions[name];
  expect(typeNames[definition?.type ?? 'int']).toBe(type);
  expect(definition?.default).toBe(otherDefaults[name] ?? fallback);
  expect(definition?.synonym ?? null).toBe(synonym);
});

const isAccepted = (name: string, value: string) => checkTopicConfig(name as TopicConfigKey, value).ok;

test.each(kafkaConfigs.filter(({ valid }) => valid?.includes('...')))(
  '$name has the same bounds as in Kafka: $valid',
  ({ name, valid }) => {
    const [, min = '', max, other] = /^\[(-?\d+),\.\.\.(?:,(\d+))?\](?: or (-?\d+))?$/.exec(valid ?? '') ?? [];
    if (min === '') return expect(valid).toContain('[partitionId]:[brokerId]');
    const minimum = otherMinima[name] ?? min;
    expect([isAccepted(name, minimum), isAccepted(name, String(BigInt(minimum) - 1n))]).toEqual([
      true,
      String(BigInt(minimum) - 1n) === other,
    ]);
    if (max !== undefined) expect([isAccepted(name, max), isAccepted(name, String(BigInt(max) + 1n))]).toEqual([true, false]);
    if (other !== undefined) expect(isAccepted(name, other)).toBe(true);
  },
);

test.each(kafkaConfigs.filter(({ valid }) => valid !== null && !valid.includes('...')))(
  '$name accepts exactly $valid',
  ({ name, valid }) => {
    const choices = (valid ?? '').slice(1, -1).split(', ');
    for (const choice of choices) expect(isAccepted(name, choice), choice).toBe(true);
    expect(isAccepted(name, 'something-else')).toBe(false);
    const definition = definitions[name];
    expect(
      [...(definition?.type === 'choice' ? definition.choices : definition?.type === 'list' ? definition.of : [])].sort(),
    ).toEqual(choices.sort());
  },
);

test('accepts the same special values as Kafka', () => {
  for (const value of ['*', '', '0:1', '0:1,1:2'])
    expect(isAccepted('leader.replication.throttled.replicas', value), value).toBe(true);
  for (const value of ['x', 'none', '0', '0:', '*,0:1'])
    expect(isAccepted('leader.replication.throttled.replicas', value), value).toBe(false);
  for (const value of ['-5', '-9223372036854775808']) expect(isAccepted('retention.bytes', value), value).toBe(true);
  expect(checkTopicConfig('cleanup.policy', '')).toEqual({ ok: true, value: '' });
  expect(checkTopicConfig('cleanup.policy', 'delete,delete')).toEqual({ ok: true, value: 'delete' });
});
