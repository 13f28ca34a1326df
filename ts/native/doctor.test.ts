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

test('measures every disk workload with each I/O backend, and leaves no files behind', () => {
  for (const io of probeUring().error === '' ? (['uring', 'fallback'] as const) : (['fallback'] as const))
    for (const method of ['synced', 'direct-append', 'direct', 'preallocate'] as const)
      expect([io, method, measure(io, method)]).toEqual([io, method, 5]);
  expect(readdirSync(folder)).toEqual([]);
});
