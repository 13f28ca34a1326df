import { expect, test } from 'vitest';
import { LargeBatches } from './large-batches.js';

test('pauses other writers while any oversize batch is in flight', () => {
  const held: boolean[] = [];
  const port = { send: () => undefined, receive: () => undefined };
  const batches = new LargeBatches(port, 100, (isHeld) => held.push(isHeld));
  batches.send(1, 1, new Uint8Array(50));
  batches.send(2, 2, new Uint8Array(50));
  batches.completed(1);
  expect(held).toEqual([true]);
  // Partition 3's batch went through the ring.
  batches.completed(3);
  batches.completed(2);
  expect(held).toEqual([true, false]);
  batches.completed(3);
  expect(held).toHaveLength(2);
});
