import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { type BindingDiskWorkload, measureDisk, probeUring } from './doctor.js';

let folder: string;
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'millrace-disk-'));
});
afterEach(() => rmSync(folder, { recursive: true }));

const size = 64 * 1024;
const measure = (io: BindingDiskWorkload['io'], method: BindingDiskWorkload['method']) => {
  const { error, count } = measureDisk(folder, {
    io,
    method,
    areCoresAwake: false,
    size,
    depth: 2,
    budgetMs: 10_000,
    countMax: 5,
  });
  return error === '' ? count : error;
};

test('measures every disk workload and leaves no files behind', () => {
  const io = probeUring().error === '' ? 'uring' : 'fallback';
  for (const method of ['linked', 'dsync', 'buffered', 'stored-linked', 'stored-dsync', 'preallocate', 'read'] as const)
    expect([method, measure(io, method)]).toEqual([method, 5]);
  expect(readdirSync(folder)).toEqual([]);
});

test('reports a workload that the kernel or filesystem does not support', () => {
  expect(measure('fallback', 'direct-append')).toBe('direct appends are not supported here');
});
