import { execFileSync } from 'node:child_process';
import { appendFileSync, mkdirSync, mkdtempSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { Fingerprints } from './fingerprints.js';

const files = {
  'ts/broker.ts': '',
  'ts/broker.test.ts': '',
  'docs/guide.md': '',
  'docs/other.md': '',
  'bench/load.ts': '',
  'test/a.test.ts': "import './support/helper.js'; read('../docs/guide.md'); createTopic('test');",
  'test/b.test.ts': `spawn(\`workers/\${name}.mjs\`); run('dist/bench/load.js');`,
  'test/workers/one.mjs': '',
  'test/support/helper.ts': "compile('java')",
  'test/support/java/Client.java': '',
};

test.each([
  ['ts/broker.ts', ['a', 'b']],
  ['native/new.rs', ['a', 'b']],
  ['examples/shop/run.mjs', ['a', 'b']],
  ['ts/broker.test.ts', []],
  ['docs/other.md', []],
  ['docs/guide.md', ['a']],
  ['test/support/java/Client.java', ['a']],
  ['test/b.test.ts', ['b']],
  ['test/workers/one.mjs', ['b']],
  ['bench/load.ts', ['b']],
])('a change to %s invalidates the stages %j, and any stage without inputs', (changed, expected) => {
  const root = mkdtempSync(join(tmpdir(), 'millrace-fingerprints-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  execFileSync('git', ['init', '--quiet', root]);
  for (const path of [...Object.keys(files), changed]) mkdirSync(dirname(join(root, path)), { recursive: true });
  for (const [path, text] of Object.entries(files)) writeFileSync(join(root, path), text);
  for (const path of Object.keys(files)) utimesSync(join(root, path), 0, 0);
  const before = new Fingerprints(root);
  appendFileSync(join(root, changed), '\n');
  const after = new Fingerprints(root);
  const hasChanged = (inputs: object) => before.of({ command: ['run'], ...inputs }) !== after.of({ command: ['run'], ...inputs });
  expect(['a', 'b'].filter((name) => hasChanged({ inputs: [`test/${name}.test.ts`] }))).toEqual(expected);
  expect(hasChanged({})).toBe(true);
  expect(before.editedFileOf({})).toBe(changed in files ? changed : undefined);
});
