import { expect, test } from 'vitest';
import { findBottleneck } from './limits.js';

const idle = { client: 0.3, thread: 0.3, node: 0.4, backgroundLoad: 0.1, coresCount: 4 };

test.each([
  ['client', { client: 1, thread: 0.9, node: 1.2 }],
  ['data thread', { client: 0.5, thread: 0.95, node: 1.2 }],
  ['CPU', { client: 0.8, thread: 0.8, node: 3 }],
  ['other programs', { backgroundLoad: 3 }],
  ['disk', {}],
] as const)('%s', (limit, load) => {
  expect(findBottleneck({ ...idle, ...load }, false)).toBe(limit);
  expect(findBottleneck({ ...idle, ...load }, true)).toBe('target rate');
});
