import { expect, test } from 'vitest';
import { machineChange } from './machine-change.js';

const GiB = 2 ** 30;
const now = { coresCount: 2, memorySize: 4 * GiB };

test.each([
  [2, 4 * GiB, undefined],
  [2, 3.9 * GiB, undefined],
  [4, 4 * GiB, '4 cores and 4.0 GiB of memory then, 2 cores and 4.0 GiB of memory now'],
  [2, 16 * GiB, '2 cores and 16.0 GiB of memory then, 2 cores and 4.0 GiB of memory now'],
])('compares this machine with a profile measured on %d cores and %d bytes of memory', (coresCount, memorySize, change) => {
  const measured = { coresCount, memorySize };
  expect(machineChange({ name: 'tuned', about: '', isVerified: true, settings: {}, measured }, now)).toBe(change);
});

test.each([{}, { measured: {} }, { measured: { coresCount: 'many', memorySize: 'much' } }])(
  'reports no change for the handwritten profile %j',
  (more) => {
    expect(machineChange({ name: 'mine', about: '', isVerified: false, settings: {}, ...more }, now)).toBeUndefined();
  },
);
