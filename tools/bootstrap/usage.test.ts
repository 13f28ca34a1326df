import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { root } from './paths.mjs';
import { usageOf } from './usage.mjs';

const { scripts } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as { scripts: Record<string, string> };

test('every script has a help text, apart from the two that print their own', () => {
  expect(Object.keys(scripts).filter((name) => usageOf(name) === undefined)).toEqual(['start', 'bench']);
});

test('--help prints that text and runs nothing', () => {
  const printed = execFileSync(process.execPath, [join(root, 'tools/bootstrap.mjs'), 'mutants', '--help'], { encoding: 'utf8' });
  expect(printed).toBe(usageOf('mutants'));
});
