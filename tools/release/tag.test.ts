import { spawnSync } from 'node:child_process';
import { cpSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { root } from '#paths';
import { baselinePath } from '../tidy/surface-rule.js';

test('the release script tags a commit whose baseline is that tag, and refuses a tag that was made by hand', () => {
  const clone = mkdtempSync(join(tmpdir(), 'millrace-tag-'));
  onTestFinished(() => rmSync(clone, { recursive: true }));
  for (const path of ['.ci/release', 'tools/set-version.mjs', 'tools/bootstrap/paths.mjs', baselinePath])
    cpSync(join(root, path), join(clone, path));
  writeFileSync(join(clone, baselinePath), 'none\n');
  const env = { PATH: process.env['PATH'], HOME: clone };
  const run = (script: string) => spawnSync('bash', ['-ec', script], { cwd: clone, env, encoding: 'utf8' });
  run('git init; git config user.name test; git config user.email test@example.com; git add .; git commit --message start');

  expect(run('RELEASE_VERSION=v1.0.0 .ci/release check-tag').stderr).toContain('run: .ci/release tag v1.0.0');
  expect(run('.ci/release tag v1.0').stderr).toContain('expected a version such as 1.2.3');
  expect(run('.ci/release tag v1.0.0; RELEASE_VERSION=v1.0.0 .ci/release check-tag')).toMatchObject({ status: 0 });
  expect(run(`git show v1.0.0:${baselinePath}`).stdout).toBe('v1.0.0\n');
  expect(run('.ci/release tag v1.0.0').stderr).toContain('already exists');
  expect(run('touch untested; .ci/release tag v1.0.1').stderr).toContain('The work tree has changes');
});
