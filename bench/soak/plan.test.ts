import { expect, test } from 'vitest';
import { parseOptions } from './plan.js';

test('parses the duration and the rate, and names an invalid option', () => {
  expect(parseOptions([])).toEqual({ seconds: 600, rate: 500 });
  expect(parseOptions(['--seconds', '3600', '--rate', '900'])).toEqual({ seconds: 3600, rate: 900 });
  expect(parseOptions(['--seconds', 'ten'])).toContain('--seconds');
  expect(parseOptions(['--rate', '0'])).toContain('--rate');
  expect(parseOptions(['--hours', '1'])).toContain('--hours');
});
