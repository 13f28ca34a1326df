import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { exitCodes } from './exit-codes.js';

test('a panic in Rust ends the process with the code of a broken invariant', () => {
  const source = readFileSync(new URL('../../native/src/binding/mod.rs', import.meta.url), 'utf8');
  expect(source).toContain(`const INVARIANT_BROKEN_EXIT_CODE: i32 = ${exitCodes.invariantBroken.code};`);
});

test('exit codes are unique', () => {
  const codes = Object.values(exitCodes).map(({ code }) => code);
  expect(new Set(codes).size).toBe(codes.length);
});
