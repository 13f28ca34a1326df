import { expect, test } from 'vitest';
import { formatCores, parseCores } from './core-list.js';

test.each([
  ['0', [0]],
  ['0-3,8', [0, 1, 2, 3, 8]],
  ['6,4-5', [6, 4, 5]],
])('parses and formats the core list %s', (text, cores) => {
  expect(parseCores(text)).toEqual(cores);
  expect(formatCores(cores)).toBe(text);
});

test.each(['', 'a', '1-', '-1', '3-1', '1-2-3', '1,,2', '0-1,1', '0-100000'])('rejects %j as a core list', (text) => {
  expect(parseCores(text)).toBeUndefined();
});
