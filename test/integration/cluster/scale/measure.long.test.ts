import { expect, test } from 'vitest';
import { measure } from './measure.js';

test('a cluster of 30 nodes plans a rebalance, and fails over a node and its controller', async () => {
  const ignore = () => undefined;
  const movesCount = await measure({ nodesCount: 30, topicsCount: 5 }, { onProgress: ignore, onMemory: ignore, onCost: ignore });
  // Three empty nodes need about 100 replicas each, and a move fills at most three.
  expect(movesCount).toBeGreaterThan(90);
});
