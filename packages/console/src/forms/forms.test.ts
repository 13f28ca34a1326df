import { expect, test } from 'vitest';
import { parseRecordForm } from './new-record.js';
import { parseTopicForm } from './new-topic.js';
import { throttleField } from './throttle.js';

const topic = {
  name: 'orders',
  kind: 'state',
  partitions: '3',
  replicationFactor: '',
  durability: 'fsync',
  settings: '',
} as const;
const record = { key: '', value: 'hello', encoding: 'text', hasNoValue: false, partition: '', headers: [] } as const;
const bytes = (text: string) => new TextEncoder().encode(text);

test('parses a valid topic form', () => {
  expect(parseTopicForm({ ...topic, name: ' orders ' })).toEqual({
    isValid: true,
    request: { name: 'orders', kind: 'state', partitions: 3, configs: {} },
  });
  expect(parseTopicForm({ ...topic, replicationFactor: ' 2' })).toMatchObject({ request: { replicationFactor: 2 } });
  expect(parseTopicForm({ ...topic, durability: 'buffered', settings: 'retention.ms = 1000\n\na=b=c' })).toMatchObject({
    request: { configs: { durability: 'buffered', 'retention.ms': '1000', a: 'b=c' } },
  });
});

test.each([
  [{ name: '' }, 'name'],
  [{ name: 'a b' }, 'name'],
  [{ name: '..' }, 'name'],
  [{ name: 'x'.repeat(250) }, 'name'],
  [{ partitions: '0' }, 'partitions'],
  [{ partitions: '1.5' }, 'partitions'],
  [{ replicationFactor: '0' }, 'replicationFactor'],
  [{ settings: 'nonsense' }, 'settings'],
  [{ settings: '=5' }, 'settings'],
])('rejects topic form %j with an error on %s', (change, field) => {
  expect(parseTopicForm({ ...topic, ...change })).toMatchObject({ isValid: false, problem: { field, why: expect.any(String) } });
});

test('parses a valid record form', () => {
  expect(parseRecordForm(record)).toEqual({
    isValid: true,
    request: { key: null, value: bytes('hello'), partition: undefined, headers: [] },
  });
  const whole = {
    ...record,
    key: 'k',
    partition: '2',
    headers: [
      { name: 'a', value: 'b' },
      { name: '', value: '' },
    ],
  };
  expect(parseRecordForm(whole)).toMatchObject({ request: { key: bytes('k'), partition: 2, headers: [['a', 'b']] } });
  expect(parseRecordForm({ ...record, hasNoValue: true })).toMatchObject({ request: { value: null } });
  expect(parseRecordForm({ ...record, encoding: 'hex', value: '00 FF' })).toMatchObject({
    request: { value: new Uint8Array([0, 255]) },
  });
  expect(parseRecordForm({ ...record, encoding: 'json', value: '{"a": 1}' })).toMatchObject({
    request: { value: bytes('{"a": 1}') },
  });
});

test.each([
  [{ encoding: 'json', value: '{' }, 'value'],
  [{ encoding: 'hex', value: 'xyz' }, 'value'],
  [{ headers: [{ name: '', value: 'b' }] }, 'headers'],
] as const)('rejects record form %j with an error on %s', (change, field) => {
  expect(parseRecordForm({ ...record, ...change })).toMatchObject({ isValid: false, field });
});

test('a throttle may be empty, or a size with or without spaces and "/s"', () => {
  expect([' ', '0', '20MiB', '1 KiB/s'].map(throttleField)).toEqual([
    {},
    { throttle: 0 },
    { throttle: 20 << 20 },
    { throttle: 1024 },
  ]);
  expect(() => throttleField('fast')).toThrow('“fast” is not a throttle');
});
