import { execFileSync } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { join, relative } from 'node:path';
import { expect, test } from 'vitest';
import { root } from '#paths';
import { readTree } from '../tidy/tree.js';
import { allStages, checkStages, conformanceStages, extendedStages } from './table.js';

test('every conformance test is in exactly one stage, and npm run test:all runs every stage of the other scripts', () => {
  const files = readdirSync(join(root, 'test/conformance')).filter((name) => name.endsWith('.test.ts'));
  const inStages = conformanceStages.flatMap(({ command }) => command.filter((word) => word.startsWith('test/conformance/')));
  expect([...inStages].sort()).toEqual(files.map((name) => `test/conformance/${name}`).sort());
  const names = allStages.map(({ name }) => name);
  expect(new Set(names).size).toBe(names.length);
  expect([...checkStages, ...extendedStages, ...conformanceStages].filter(({ name }) => !names.includes(name))).toEqual([]);
});

test('every test file belongs to exactly one Vitest project, and a stage runs it', () => {
  const output = execFileSync('node_modules/.bin/vitest', ['list', '--filesOnly', '--json'], { cwd: root, encoding: 'utf8' });
  const listed = JSON.parse(output) as readonly { readonly file: string; readonly projectName: string }[];
  const inRepository = [...readTree(root).keys()].filter((path) => /\.test\.(tsx?|m?js)$/.test(path));
  expect(listed.map(({ file }) => relative(root, file)).sort()).toEqual(inRepository);
  const inStages = allStages.flatMap(({ command }) => {
    const project = command.find((word) => word.startsWith('--project='));
    return command.filter((word) => word.includes('.test.')).map((file) => `${project} ${file}`);
  });
  expect(new Set(inStages)).toEqual(
    new Set(listed.map(({ file, projectName }) => `--project=${projectName} ${relative(root, file)}`)),
  );
});
