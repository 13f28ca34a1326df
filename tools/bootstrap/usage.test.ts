import { execFileSync, spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { campaigns } from '../stages/campaigns.js';
import { allStages } from '../stages/table.js';
import { root } from './paths.mjs';
import { usageOf, usages } from './usage.mjs';

const { scripts } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as { scripts: Record<string, string> };

/** These scripts are product commands, which print their own help. */
const ownHelp = new Set(['start', 'bench']);

test.each(Object.keys(scripts).filter((name) => !ownHelp.has(name)))('%s --help prints an example without building', (name) => {
  const printed = execFileSync(process.execPath, [join(root, 'tools/bootstrap.mjs'), name, '--help'], { encoding: 'utf8' });
  expect(printed).toBe(usageOf(name));
  expect(printed).toContain('example: npm ');
});

test('mutants.js starts no campaign for --help or an unknown argument', () => {
  const run = (word: string) =>
    spawnSync(process.execPath, [join(root, 'dist/tools/mutants.js'), word], { encoding: 'utf8', timeout: 30_000 });
  expect(run('--help')).toMatchObject({ status: 0, stdout: usageOf('mutants') });
  expect(run('--chek')).toMatchObject({ status: 2, stderr: 'unknown argument "--chek"; see --help\n' });
});

test('the examples name only existing stages and targets', () => {
  const known = new Set([
    ...allStages.map(({ name }) => name),
    ...campaigns.flatMap(({ targets }) => targets.map(({ name }) => name)),
  ]);
  for (const { example } of Object.values(usages)) {
    for (const [, name] of example.matchAll(/--(?:only|target) (\S+)/g)) expect(known).toContain(name);
  }
});
