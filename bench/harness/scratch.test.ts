import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readdirSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { expect, test } from 'vitest';
import { openScratch, removeScratch } from './scratch.js';

test('removes the scratch directory of a killed session and leaves other directories alone', () => {
  const parent = mkdtempSync(join(tmpdir(), 'millrace-scratch-'));
  const { pid: dead } = spawnSync('true');
  const others = [`${dead}`, `millrace-bench-${process.ppid}`, 'millrace-bench-results'];
  for (const name of [`millrace-bench-${dead}`, ...others]) {
    mkdirSync(join(parent, name));
    writeFileSync(join(parent, name, 'file'), '');
  }
  const own = openScratch(parent);
  expect(readdirSync(parent).sort()).toEqual([...others, basename(own)].sort());
  removeScratch(own);
  expect(readdirSync(parent).sort()).toEqual(others.sort());
  removeScratch(parent);
});
