import { expect, test } from 'vitest';
import { parseMeasurement } from './measurement.js';

test('splits the fields of a line into texts and numbers', () => {
  const line = '{"scenario":"s","case":"16","coresAwake":"on","ack":"stable media","rate_ratio":1.5,"bare_s":null}';
  const numbers = { rate_ratio: 1.5 };
  expect(parseMeasurement(line)).toEqual({
    scenario: 's',
    case: '16',
    coresAwake: 'on',
    texts: { ack: 'stable media' },
    numbers,
    runs: {},
  });
});

test('reads an array as per-run values and takes their median, unless one of them is null', () => {
  expect(parseMeasurement('{"scenario":"s","case":"c","a_ms":[3,1,2],"b_ms":[1,null]}')).toMatchObject({
    numbers: { a_ms: 2 },
    runs: { a_ms: [3, 1, 2] },
  });
});

test('returns an error message for any other line', () => {
  const lines = [
    'thread panicked',
    '',
    '[]',
    '3',
    '{"case":"c"}',
    '{"scenario":"s","case":"c","coresAwake":"maybe"}',
    '{"scenario":',
  ];
  for (const line of lines) expect(parseMeasurement(line)).toBeTypeOf('string');
});
