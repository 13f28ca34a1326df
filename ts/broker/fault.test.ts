import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { buildSync } from 'esbuild';
import { afterEach, expect, test } from 'vitest';
import { applySourceMaps } from './fault.js';

const folder = mkdtempSync(join(tmpdir(), 'source-places-'));
afterEach(() => rmSync(folder, { recursive: true }));

test('maps stack frames that have a source map and leaves other frames unchanged', () => {
  const source = join(folder, 'deep.ts');
  const program = join(folder, 'program', 'built.js');
  writeFileSync(source, 'interface Gone {}\n\n\nexport const fail = () => {\n  throw new Error("on purpose");\n};\n');
  buildSync({ entryPoints: [source], outfile: program, sourcemap: true, banner: { js: '// one line more' } });
  const stack = [
    'Error: on purpose',
    `    at fail (${pathToFileURL(program).href}:3:9)`,
    `    at other (${join(folder, 'unknown.js')}:1:2)`,
    '    at node:internal/process/task_queues:95:5',
  ];
  const lines = applySourceMaps(stack.join('\n')).split('\n');
  expect(lines[1]).toBe(`    at fail (${source}:5:9)`);
  expect(lines.slice(2)).toEqual(stack.slice(2));
});
