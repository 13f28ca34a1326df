import { expect, test } from 'vitest';
import { MemoryBudget } from './memory-budget.js';

test('grants reservations in FIFO order without exceeding the budget', () => {
  const reads = new MemoryBudget(10);
  const started: string[] = [];
  const reserve = (name: string, size: number) => reads.reserve(size, () => started.push(name));
  reserve('a', 6);
  reserve('b', 4);
  reserve('c', 5);
  reserve('small, and not before c', 1);
  expect(started).toEqual(['a', 'b']);
  reads.release(4);
  expect(started).toEqual(['a', 'b']);
  reads.release(6);
  expect(started).toEqual(['a', 'b', 'c', 'small, and not before c']);
});

test('grants a reservation larger than the budget once nothing else is reserved', () => {
  const reads = new MemoryBudget(10);
  const started: string[] = [];
  reads.reserve(1, () => started.push('small'));
  reads.reserve(100, () => started.push('large'));
  expect(started).toEqual(['small']);
  reads.release(1);
  reads.reserve(1, () => started.push('behind'));
  expect(started).toEqual(['small', 'large']);
  reads.release(100);
  expect(started).toEqual(['small', 'large', 'behind']);
});

test('serves the next reservation without recursion when memory is released immediately', () => {
  const reads = new MemoryBudget(10);
  const started: number[] = [];
  for (let number = 0; number < 20_000; number += 1) {
    reads.reserve(10, () => {
      started.push(number);
      if (number > 0) reads.release(10);
    });
  }
  reads.release(10);
  expect(started).toHaveLength(20_000);
});
