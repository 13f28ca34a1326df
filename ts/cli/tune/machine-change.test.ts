import { expect, test } from 'vitest';
import { machineChange } from './machine-change.js';

const GiB = 2 ** 30;
const now = { coresCount: 2, memorySize: 4 * GiB };

test.each([
  [[0, 1], 4 * GiB, undefined],
  [[0, 1], 3.9 * GiB, undefined],
  [[0, 1, 2, 3], 4 * GiB, '4 cores and 4.0 GiB of memory then, 2 cores and 4.0 GiB of memory now'],
  [[0, 1], 16 * GiB, '2 cores and 16.0 GiB of memory then, 2 cores and 4.0 GiB of memory now'],
])('compares this machine with a profile measured on cores %j and %d bytes of memory', (cores, memorySize, change) => {
  const measured = { topology: { cores }, memorySize };
  expect(machineChange({ name: 'tuned', about: '', isVerified: true, settings: {}, measured }, now)).toBe(change);
});

test.each([{}, { measured: {} }, { measured: { topology: 'flat', memorySize: 'much' } }])(
  'reports no change for the handwritten profile %j',
  (more) => {
    expect(machineChange({ name: 'mine', about: '', isVerified: false, settings: {}, ...more }, now)).toBeUndefined();
  },
);
