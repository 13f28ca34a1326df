import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { root } from './spawn-stage.js';
import { allStages, conformanceStages } from './table.js';

test('every conformance test is in exactly one stage, and npm run conformance includes those of npm test', () => {
  const files = readdirSync(join(root, 'test/conformance')).filter((name) => name.endsWith('.test.ts'));
  const inStages = conformanceStages.flatMap(({ command }) => command.filter((word) => word.startsWith('test/conformance/')));
  expect([...inStages].sort()).toEqual(files.map((name) => `test/conformance/${name}`).sort());
  const named = new Set(conformanceStages.map(({ name }) => name));
  const inNpmTest = allStages.filter(({ command }) => command.includes('vitest.conformance.config.ts'));
  expect(inNpmTest.length).toBeGreaterThan(0);
  expect(inNpmTest.filter(({ name }) => !named.has(name))).toEqual([]);
});
