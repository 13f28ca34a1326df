import { effectiveConfig, type TopicConfigKey, type TopicConfigRow, topicConfigs } from '@millrace/protocol/topic-config';
import { expect, test } from 'vitest';
import { settingsConflict } from './broker-config-conflicts.js';
import { readBrokerConfig } from './broker-config-reader.js';
import { topicDefaultsOf } from './topic-defaults.js';

function defaultsOf(options: Readonly<Record<string, string>>) {
  const config = readBrokerConfig({ options });
  if (!config.ok) throw new Error(config.error);
  return topicDefaultsOf(config.value);
}

test('every topic config with a broker synonym can be given a broker default, and none has one initially', () => {
  expect(defaultsOf({})).toEqual({});
  for (const [key, row] of Object.entries<TopicConfigRow>(topicConfigs)) {
    if (row.synonym === undefined) continue;
    const given = defaultsOf({ [row.synonym]: row.default });
    expect(given).toEqual({ [key]: { value: row.default, given: [{ name: row.synonym, value: row.default }] } });
  }
});

test('a topic config overrides the broker default, which overrides the built-in default', () => {
  const defaults = defaultsOf({ 'log.retention.ms': '5000' });
  const value = (configs: Record<string, string>, key: TopicConfigKey) => effectiveConfig(configs, key, defaults);
  expect([value({ 'retention.ms': '7' }, 'retention.ms'), value({}, 'retention.ms'), value({}, 'segment.ms')]).toEqual([
    '7',
    '5000',
    '604800000',
  ]);
});

test('the finest unit wins regardless of source, and all given values are recorded', () => {
  const file = { name: 'f.json', content: { 'log.retention.minutes': 3 } };
  const config = readBrokerConfig({ file, options: { 'log-retention-hours': '2', 'log-roll-hours': '1' } });
  expect(config.ok && topicDefaultsOf(config.value)).toEqual({
    'retention.ms': {
      value: '180000',
      given: [
        { name: 'log.retention.minutes', value: '3' },
        { name: 'log.retention.hours', value: '2' },
      ],
    },
    'segment.ms': { value: '3600000', given: [{ name: 'log.roll.hours', value: '1' }] },
  });
  expect(defaultsOf({ 'log-retention-hours': '-1' })['retention.ms']?.value).toBe('-1');
});

test('accepts units in size values', () => {
  expect(defaultsOf({ 'log-segment-bytes': '64MiB', 'log-retention-bytes': '-1' })).toMatchObject({
    'segment.bytes': { value: '67108864' },
    'retention.bytes': { value: '-1' },
  });
});

test.each([
  [{ 'log-retention-ms': 'long' }, '--log-retention-ms must be an integer, not "long"'],
  [{ 'log-retention-hours': '-2' }, '--log-retention-hours must be between -1 and 2562047788015, not -2'],
  [
    { 'log-retention-hours': '0' },
    '--log-retention-hours cannot be 0: every topic would lose its records immediately; use -1 for unlimited retention',
  ],
  [{ 'log-cleanup-policy': 'delet' }, '--log-cleanup-policy must be one of delete, compact, not "delet"; did you mean delete?'],
  [{ 'log-retention-days': '1' }, '--log-retention-days is not a known setting; did you mean --log-retention-ms?'],
])('rejects %j', (options, error) => {
  expect(readBrokerConfig({ options })).toEqual({ ok: false, error });
});

test.each([
  [{ 'message-max-bytes': '17MiB' }, /message.max.bytes \(17825792\) must not exceed message-size-max \(16777216\): lower/],
  [
    { 'log-cleaner-max-compaction-lag-ms': '4', 'log-cleaner-min-compaction-lag-ms': '5' },
    /min.compaction.lag.ms \(5\) must not exceed/,
  ],
])('reports a conflict for %j', (options, conflict) => {
  const config = readBrokerConfig({ options });
  expect(config.ok && settingsConflict(config.value)).toMatch(conflict);
});
