import { readFileSync } from 'node:fs';
import {
  checkTopicConfigs as check,
  checkTopicConfig,
  describeConfigs,
  longMax,
  type TopicConfigKey,
  topicConfigs,
} from '@millrace/protocol/topic-config';
import { expect, test } from 'vitest';
import { logDefaults, settingsOf } from './topic-settings.js';

test('every default value is valid', () => {
  for (const [key, row] of Object.entries(topicConfigs)) {
    expect(checkTopicConfig(key as TopicConfigKey, row.default), key).toEqual({ ok: true, value: row.default });
  }
});

test('durability is an alias for flush.messages', () => {
  expect(check({ durability: 'buffered' })).toEqual({ ok: true, value: { 'flush.messages': String(longMax) } });
  expect(check({ durability: 'fsync', 'flush.messages': '1' })).toEqual({ ok: true, value: { 'flush.messages': '1' } });
  expect(check({ durability: 'fsync', 'flush.messages': '2' })).toMatchObject({ ok: false });
  const described = (configs: Record<string, string>) => describeConfigs(configs, {}).find(({ name }) => name === 'durability');
  expect(described({})).toMatchObject({ value: 'fsync', source: 'default' });
  expect(described({ 'flush.messages': '10000' })).toMatchObject({ value: 'buffered', source: 'topic' });
});

test.each([
  [
    { 'retention.ms': '-2' },
    'Invalid value -2 for configuration retention.ms: must be between -1 and 9223372036854775807, not -2',
  ],
  [
    { 'retention.ms': '9223372036854775808' },
    'Invalid value 9223372036854775808 for configuration retention.ms: must be between -1 and 9223372036854775807, not 9223372036854775808',
  ],
  [{ 'retention.ms': '1e3' }, 'Invalid value 1e3 for configuration retention.ms: must be an integer, not "1e3"'],
  [
    { 'segment.bytes': '2147483648' },
    'Invalid value 2147483648 for configuration segment.bytes: must be between 14 and 2147483647, not 2147483648',
  ],
  [{ 'retention.m': '1' }, 'Unknown topic config name: retention.m; did you mean retention.ms?'],
  [{ constructor: '1' }, 'Unknown topic config name: constructor'],
  [
    { 'cleanup.policy': 'delet' },
    'Invalid value delet for configuration cleanup.policy: must be one of delete, compact, not "delet"; did you mean delete?',
  ],
  [
    { 'compression.gzip.level': '0' },
    'Invalid value 0 for configuration compression.gzip.level: must be between 1 and 9, or -1, not 0',
  ],
  [
    { 'leader.replication.throttled.replicas': 'none' },
    'Invalid value none for configuration leader.replication.throttled.replicas: must be * or a list of PARTITION:BROKER, not "none"',
  ],
  [{ 'message.format.version': '2.0' }, 'Unknown topic config name: message.format.version'],
  [
    { 'max.message.bytes': '-1' },
    'Invalid value -1 for configuration max.message.bytes: must be between 0 and 2147483647, not -1',
  ],
  [
    { 'remote.storage.enable': 'yes' },
    'Invalid value yes for configuration remote.storage.enable: must be true or false, not "yes"',
  ],
  [{ durability: 'always' }, 'durability must be one of fsync, buffered, not "always"'],
  [
    { 'min.cleanable.dirty.ratio': '2' },
    'Invalid value 2 for configuration min.cleanable.dirty.ratio: must be a number between 0 and 1, not "2"',
  ],
])('rejects %j', (configs, error) => {
  expect(check(configs)).toEqual({ ok: false, error });
});

test('trims and normalizes values as Kafka does', () => {
  expect(check({ 'retention.ms': ' 0100 ', preallocate: 'TRUE', 'cleanup.policy': 'compact, delete' })).toEqual({
    ok: true,
    value: { 'retention.ms': '100', preallocate: 'true', 'cleanup.policy': 'compact,delete' },
  });
});

test('a topic without configs gets the Kafka defaults with fsync durability', () => {
  expect(settingsOf({}, {})).toEqual({ ...logDefaults, batchSizeMax: 1_048_588 });
  expect(settingsOf({ 'cleanup.policy': 'compact', 'retention.bytes': '5' }, {})).toMatchObject({
    retentionMs: -1,
    retentionSize: -1,
  });
  expect(settingsOf({ 'segment.ms': String(longMax) }, {}).segmentAgeMaxMs).toBe(Number.MAX_SAFE_INTEGER);
});

test('logDefaults matches LogConfig::default', () => {
  const source = readFileSync(new URL('../../../native/src/storage/log/config.rs', import.meta.url), 'utf8');
  expect(source).toMatch(
    /batch_size_max: 1 << 20,\s+segment_size_max: 1 << 30,\s+segment_age_max_ms: 7 \* DAY_MS,\s+index_interval: 4096,/,
  );
  expect(source).toMatch(
    /is_log_append_time: false,\s+durability: Durability::Fsync,\s+retention_ms: Some\(7 \* DAY_MS\),\s+retention_size: None,/,
  );
});
