import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { fetchJars } from './jars.js';

let directory = '';
beforeAll(() => {
  directory = mkdtempSync(join(tmpdir(), 'millrace-jars-'));
  mkdirSync(join(directory, 'jars'));
  // The SHA-256 of "right".
  const checksum = '27042f4e6eca7d0b2a7ee4026df2ecfa51d3339e6d122aa099118ecd8563bad9';
  writeFileSync(join(directory, 'checksums.txt'), `${checksum}  a.jar\n`);
});
afterAll(() => rmSync(directory, { recursive: true }));

test('accepts existing jars only if they have the pinned checksum', () => {
  const fetchedWith = (content: string) => {
    writeFileSync(join(directory, 'jars/a.jar'), content);
    return fetchJars(directory, join(directory, 'jars'));
  };
  expect(fetchedWith('right')).toBeUndefined();
  expect(fetchedWith('wrong')).toBe('jars are missing or do not match their pinned checksums: a.jar');
});
