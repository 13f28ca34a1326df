import { expect, test } from 'vitest';
import { requireSupportedNode } from './node-runtime.ts';

// The tests that download Node.js are in test/packages/contents.test.ts.

test('the pinned Node.js is refused after its end of life, with a remedy', () => {
  requireSupportedNode(new Date('2029-04-29'));
  expect(() => requireSupportedNode(new Date('2029-05-01'))).toThrow(/end of life.*--update-node/);
});
