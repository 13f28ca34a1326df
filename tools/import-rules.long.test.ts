import { spawnSync } from 'node:child_process';
import { cpSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';

const root = fileURLToPath(new URL('..', import.meta.url));

/** Writes the files to a temporary tree and returns the names of the import rules that they violate. */
function brokenRules(files: Readonly<Record<string, string>>): readonly string[] {
  const tree = mkdtempSync(join(tmpdir(), 'millrace-imports-'));
  try {
    for (const name of ['config', 'tsconfig.json', 'package.json']) {
      cpSync(join(root, name), join(tree, name), { recursive: true });
    }
    symlinkSync(join(root, 'node_modules'), join(tree, 'node_modules'));
    for (const [path, content] of Object.entries(files)) {
      mkdirSync(dirname(join(tree, path)), { recursive: true });
      writeFileSync(join(tree, path), content);
    }
    const args = [
      '--config',
      'config/dependency-cruiser.mjs',
      ...new Set(Object.keys(files).map((path) => path.replace(/\/.*/, ''))),
    ];
    const { stdout, status } = spawnSync(join(root, 'node_modules/.bin/depcruise'), args, { cwd: tree, encoding: 'utf8' });
    const names = [...stdout.matchAll(/^\s*error ([\w-]+): /gm)].map(([, name = '']) => name);
    // The exit status must agree, because a rule that only warns would be printed without failing the check.
    expect(status === 0).toBe(names.length === 0);
    return [...new Set(names)].sort();
  } finally {
    rmSync(tree, { recursive: true });
  }
}

const value = 'export const x = 1;\n';
const type = 'export interface T { x: number }\n';
const importOf = (path: string) => `import { x } from '${path}';\nexport const y = x;\n`;
const typeImportOf = (path: string) => `import type { T } from '${path}';\nexport type U = T;\n`;

test('accepts a tree with every kind of allowed import', () => {
  const files = {
    'ts/model/a.ts': value,
    'ts/native/a.ts': importOf('../model/a.js'),
    'ts/rpc/ring/a.ts': importOf('../../model/a.js'),
    'ts/shard/a.ts': importOf('../rpc/ring/a.js').replaceAll('x', 'y').replace('const y', 'const z'),
    'ts/cli/commands/log-dump.ts': importOf('../../native/a.js').replaceAll('x', 'y').replace('const y', 'const z'),
    'tools/a.ts': importOf('../ts/model/a.js'),
  };
  expect(brokenRules(files)).toEqual([]);
});

test.each([
  ['a breach', 'shard-imports', { 'ts/gateway/a.ts': value, 'ts/shard/a.ts': importOf('../gateway/a.js') }],
  [
    'a forbidden type-only import',
    'ring-imports',
    { 'ts/shard/a.ts': type, 'ts/rpc/ring/a.ts': typeImportOf('../../shard/a.js') },
  ],
  ['an import of tools', 'model-imports', { 'tools/a.ts': value, 'ts/model/a.ts': importOf('../../tools/a.js') }],
  [
    'an import of native by an ordinary command',
    'cli-imports',
    { 'ts/native/a.ts': value, 'ts/cli/commands/x.ts': importOf('../../native/a.js') },
  ],
  [
    'an import of ring by an API handler',
    'apis-through-operations',
    { 'ts/rpc/ring/a.ts': value, 'ts/gateway/kafka/apis/a.ts': importOf('../../../rpc/ring/a.js') },
  ],
  [
    'a Node import in browser code',
    'runs-in-a-browser',
    { 'packages/protocol/src/a.ts': "import { readFileSync } from 'node:fs';\nexport const y = readFileSync;\n" },
  ],
  [
    'a relative import of another package',
    'packages-by-name',
    { 'packages/common/src/a.ts': value, 'packages/client/src/a.ts': importOf('../../common/src/a.js') },
  ],
  [
    'an import of the node by a package',
    'protocol-imports',
    { 'ts/model/a.ts': value, 'packages/protocol/src/a.ts': importOf('../../../ts/model/a.js') },
  ],
  ['an unlisted folder', 'folder-not-in-table', { 'ts/surprise/a.ts': value, 'tools/a.ts': importOf('../ts/surprise/a.js') }],
  ['an unresolvable import', 'resolvable', { 'ts/model/a.ts': importOf('./gone.js') }],
])('rejects %s', (_name, rule, files) => {
  expect(brokenRules(files)).toContain(rule);
});

test('rejects cycles of value imports and of type imports', () => {
  const a = (path: string) => `import { x } from '${path}';\nexport const y = () => x;\n`;
  const b = (path: string) => `import { y } from '${path}';\nexport const x = () => y;\n`;
  expect(brokenRules({ 'ts/model/a.ts': a('./b.js'), 'ts/model/b.ts': b('./a.js') })).toEqual(['no-cycles']);
  const c = "import type { D } from './d.js';\nexport interface C { d: D }\n";
  const d = "import type { C } from './c.js';\nexport interface D { c: C }\n";
  expect(brokenRules({ 'ts/model/c.ts': c, 'ts/model/d.ts': d })).toEqual(['no-cycles']);
});
