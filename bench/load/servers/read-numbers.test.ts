import { expect, test } from 'vitest';
import { readNumbers } from './read-numbers.js';

const readIn = (seconds: number) => ({
  seconds,
  megabytesPerSecond: 1000,
  serverPerGigabyte: 0.5,
  clientPerGigabyte: 0.25,
  clientShare: 0.25,
});

test('reports only rates if any read is too short to measure CPU time', () => {
  expect(readNumbers('read', [readIn(1), readIn(0.2)])).toMatchObject({ read_cpu_per_gb: [0.5, 0.5] });
  expect(readNumbers('read', [readIn(1), readIn(0.05)])).toEqual({ read_mb_per_s: [1000, 1000] });
  expect(readNumbers('read', [undefined])).toEqual({});
});
