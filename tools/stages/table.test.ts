import { execFileSync } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { join, relative } from 'node:path';
import { expect, test } from 'vitest';
import { root } from '#paths';
import { readTree } from '../tidy/tree.js';
import { allStages, checkStages, conformanceStages, testStages } from './table.js';

test('every conformance test is in exactly one stage, and npm run test:all runs every stage of the other scripts', () => {
  const files = readdirSync(join(root, 'test/conformance')).filter((name) => name.endsWith('.test.ts'));
  const inStages = conformanceStages.flatMap(({ command }) => command.filter((word) => word.startsWith('test/conformance/')));
  expect([...inStages].sort()).toEqual(files.map((name) => `test/conformance/${name}`).sort());
  const inNpmTest = testStages.filter(({ command }) => command.includes('--project=conformance'));
  expect(inNpmTest.length).toBeGreaterThan(0);
  expect(inNpmTest.filter((stage) => !conformanceStages.includes(stage))).toEqual([]);
  expect([...checkStages, ...testStages, ...conformanceStages].filter((stage) => !allStages.includes(stage))).toEqual([]);
});

test('every test file belongs to exactly one Vitest project, and a stage runs it', () => {
  const output = execFileSync('node_modules/.bin/vitest', ['list', '--filesOnly', '--json'], { cwd: root, encoding: 'utf8' });
  const listed = JSON.parse(output) as readonly { readonly file: string; readonly projectName: string }[];
  const inRepository = [...readTree(root).keys()].filter((path) => /\.test\.(tsx?|m?js)$/.test(path));
  expect(listed.map(({ file }) => relative(root, file)).sort()).toEqual(inRepository);
  // A stage without a path runs its whole project.
  const isRunBy = (command: readonly string[], { file, projectName }: (typeof listed)[number]) => {
    const paths = command.filter((word) => /^(test|tools)\//.test(word));
    const isSelected = paths.length === 0 || paths.some((path) => relative(root, file).startsWith(path));
    return command.includes(`--project=${projectName}`) && isSelected;
  };
  expect(listed.filter((each) => !allStages.some(({ command }) => isRunBy(command, each)))).toEqual([]);
});
