import { expect, test } from 'vitest';
import { ReplyBufferPool } from './reply-buffer-pool.js';

test('reuses the smallest fitting buffer, and only after it was released', () => {
  const memory = new ReplyBufferPool(4 << 20);
  const [large, small] = [memory.take(900_000), memory.take(100_000)];
  expect(large?.bytes.length).toBe(1 << 20);
  expect(small?.bytes.length).toBe(1 << 17);
  const other = memory.take(100_000);
  expect(other?.index).not.toBe(small?.index);
  memory.release(large?.index ?? -1);
  memory.release(small?.index ?? -1);
  expect(memory.take(70_000)?.index).toBe(small?.index);
  expect(memory.take(70_000)?.index).toBe(large?.index);
});

test('marks a buffer as known to the gateway after its first use', () => {
  const memory = new ReplyBufferPool(4 << 20);
  const buffer = memory.take(1) ?? expect.unreachable();
  expect(buffer.isKnown).toBe(false);
  memory.release(buffer.index);
  expect((memory.take(1) ?? expect.unreachable()).isKnown).toBe(true);
});

test('returns no buffer above the size limit or the pool limit', () => {
  const memory = new ReplyBufferPool(4 << 20);
  expect(memory.take((1 << 20) + 1)).toBeUndefined();
  for (let count = 0; count < 4; count++) expect(memory.take(1 << 20)).toBeDefined();
  expect(memory.take(1)).toBeUndefined();
});

test('throws when a buffer is released twice', () => {
  const memory = new ReplyBufferPool(4 << 20);
  const { index } = memory.take(1) ?? expect.unreachable();
  memory.release(index);
  expect(() => memory.release(index)).toThrow('twice');
});

test('many small replies leave space for large ones', () => {
  const memory = new ReplyBufferPool(4 << 20);
  for (let count = 0; count < 100; count++) memory.take(1);
  expect(memory.take(1 << 20)).toBeDefined();
});
