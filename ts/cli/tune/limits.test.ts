import { expect, test } from 'vitest';
import { findBottleneck } from './limits.js';

const idle = { client: 0.3, thread: 0.3, node: 0.4, others: 0.1, coresCount: 4 };

test.each([
  ['the client', { client: 1, thread: 0.9, node: 1.2 }],
  ['a data thread', { client: 0.5, thread: 0.95, node: 1.2 }],
  ['all cores', { client: 0.8, thread: 0.8, node: 3 }],
  ['other programs', { others: 3 }],
  ['the disk', {}],
] as const)('%s', (limit, load) => {
  expect(findBottleneck({ ...idle, ...load }, false)).toBe(limit);
  expect(findBottleneck({ ...idle, ...load }, true)).toBe('the rate that was asked for');
});
