import { expect, test } from 'vitest';
import { parseMeasurement } from './measurement.js';

test('splits the fields of a line into texts and numbers', () => {
  const line = '{"scenario":"s","case":"16","spinners":"on","ack":"stable media","wall_ratio":1.5,"bare_s":null}';
  const numbers = { wall_ratio: 1.5 };
  expect(parseMeasurement(line)).toEqual({
    scenario: 's',
    case: '16',
    spinners: 'on',
    texts: { ack: 'stable media' },
    numbers,
    laps: {},
    latencies: {},
  });
});

test('defaults spinners to none', () => {
  expect(parseMeasurement('{"scenario":"s","case":"c"}')).toMatchObject({ spinners: 'none' });
});

test('reads an array as per-run values and takes their median, unless one of them is null', () => {
  expect(parseMeasurement('{"scenario":"s","case":"c","a_ms":[3,1,2],"b_ms":[1,null]}')).toMatchObject({
    numbers: { a_ms: 2 },
    laps: { a_ms: [3, 1, 2] },
  });
});

test('returns an error message for any other line', () => {
  const lines = [
    'thread panicked',
    '',
    '[]',
    '3',
    '{"case":"c"}',
    '{"scenario":"s","case":"c","spinners":"maybe"}',
    '{"scenario":',
  ];
  for (const line of lines) expect(parseMeasurement(line)).toBeTypeOf('string');
});
