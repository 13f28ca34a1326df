import { mkdirSync, mkdtempSync, renameSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { filesUnder, fingerprint } from './fingerprint.mjs';

let folder: string;

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'millrace-fingerprint-'));
  mkdirSync(join(folder, 'deep'));
  writeFileSync(join(folder, 'a.ts'), 'a');
  writeFileSync(join(folder, 'deep', 'b.ts'), 'b');
});

afterEach(() => {
  rmSync(folder, { recursive: true });
});

const now = () => fingerprint(folder, filesUnder(folder));

test('the fingerprint depends on contents and names but not on modification times', () => {
  const before = now();
  utimesSync(join(folder, 'a.ts'), 1, 1);
  expect(now()).toBe(before);
  writeFileSync(join(folder, 'a.ts'), 'A');
  const changed = now();
  expect(changed).not.toBe(before);
  renameSync(join(folder, 'a.ts'), join(folder, 'c.ts'));
  expect(now()).not.toBe(changed);
});

test('moving bytes from one file to the next changes the fingerprint', () => {
  writeFileSync(join(folder, 'a.ts'), 'xy');
  writeFileSync(join(folder, 'deep', 'b.ts'), 'z');
  const before = now();
  writeFileSync(join(folder, 'a.ts'), 'x');
  writeFileSync(join(folder, 'deep', 'b.ts'), 'yz');
  expect(now()).not.toBe(before);
});
