import { spawnSync } from 'node:child_process';
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { parse } from 'yaml';
import { root } from '#paths';
import { baselinePath } from '../tidy/surface-rule.ts';

/** Returns a function that runs a script in a repository with only the release script. */
function inNewClone() {
  const clone = mkdtempSync(join(tmpdir(), 'millrace-tag-'));
  onTestFinished(() => rmSync(clone, { recursive: true }));
  for (const path of ['.ci/release', 'tools/set-version.mjs', 'tools/bootstrap/paths.mjs', baselinePath])
    cpSync(join(root, path), join(clone, path));
  writeFileSync(join(clone, baselinePath), 'none\n');
  const env = { PATH: process.env['PATH'], HOME: clone };
  const run = (script: string) => spawnSync('bash', ['-ec', script], { cwd: clone, env, encoding: 'utf8' });
  run('git init; git config user.name test; git config user.email test@example.com; git add .; git commit --message start');
  return run;
}

test('the release script tags a commit whose baseline is that tag, and refuses a tag that was made by hand', () => {
  const run = inNewClone();
  expect(run('RELEASE_VERSION=v1.0.0 .ci/release check-tag').stderr).toContain('run: .ci/release tag v1.0.0');
  expect(run('.ci/release tag v1.0').stderr).toContain('expected a version such as 1.2.3');
  expect(run('.ci/release tag v1.0.0; RELEASE_VERSION=v1.0.0 .ci/release check-tag')).toMatchObject({ status: 0 });
  expect(run(`git show v1.0.0:${baselinePath}`).stdout).toBe('v1.0.0\n');
  expect(run('.ci/release tag v1.0.0').stderr).toContain('already exists');
  expect(run('touch untested; .ci/release tag v1.0.1').stderr).toContain('The work tree has changes');
});

test('a version becomes latest or next only if no tag is higher', () => {
  const run = inNewClone();
  expect(run('.ci/release channel v0.1.0').stdout).toBe('latest\n');
  run('for tag in v1.9.0 v1.10.0-rc.1 v1.10.0 v2.0.0-rc.9; do git tag $tag; done');
  const channels = {
    '1.10.0': 'latest',
    '1.10.1': 'latest',
    '2.0.0': 'latest',
    '1.9.1': 'release-1.9',
    '2.0.0-rc.10': 'next',
    '2.0.0-rc.2': 'next-2.0',
    '1.10.1-rc.1': 'next-1.10',
  };
  for (const [version, channel] of Object.entries(channels))
    expect(run(`.ci/release channel v${version}`).stdout, version).toBe(`${channel}\n`);
});

test('every job that publishes waits for the test suite and the packages, and not for an arm64 machine', () => {
  type Job = { readonly needs?: string[]; readonly steps: { readonly run?: string }[]; readonly 'continue-on-error'?: boolean };
  const jobs: Record<string, Job> = parse(readFileSync(join(root, '.github/workflows/release.yml'), 'utf8')).jobs;
  const running = (command: RegExp) =>
    Object.entries(jobs).filter(([, { steps }]) => steps.some(({ run = '' }) => command.test(run)));
  expect(running(/release publish-/).map(([, { needs }]) => needs)).toEqual(Array(3).fill(['tests', 'packages']));
  const suites = running(/\.ci\/run$/).map(([name, job]) => [name, job['continue-on-error'] ?? false]);
  expect(Object.fromEntries(suites)).toEqual({ tests: false, arm64: true });
});
