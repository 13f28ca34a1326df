import { expect, test } from 'vitest';
import { nameOf, parseSoakName } from './run.js';

test('soak options round-trip through the case name', () => {
  for (const soak of [
    { seconds: 600, rate: undefined },
    { seconds: 7200, rate: 1000 },
  ])
    expect(parseSoakName(nameOf(soak))).toEqual(soak);
  expect(() => parseSoakName('for long')).toThrow('"for long"');
});
