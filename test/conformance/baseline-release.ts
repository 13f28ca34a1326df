// The release that the upgrade test starts from. test/fixtures/baseline-release.txt names its commit.

import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { dist, root } from '#paths';
import { installed } from '../../bench/peers/installed.js';

const run = promisify(execFile);
const pin = join(root, 'test/fixtures/baseline-release.txt');
const commit = readFileSync(pin, 'utf8').trim();
const programPaths = ['native', 'packages', 'proto', 'ts', 'Cargo.lock', 'package-lock.json', ':!*.md'];

/** Returns the path of the baseline's `millrace` script. It is built from the repository's history, unless the program is unchanged. */
export async function buildBaselineRelease(): Promise<string> {
  const changes = await run('git', ['diff', '--name-only', commit, '--', ...programPaths], { cwd: root }).catch((cause) => {
    throw new Error(`cannot find the baseline release, commit ${commit}; run \`git fetch --unshallow\``, { cause });
  });
  return join(changes.stdout === '' ? dist : join(await installed('baseline-release', [pin], build), 'dist'), 'cli/main.js');
}

async function build(home: string): Promise<void> {
  const archive = join(home, 'source.tar');
  await run('git', ['archive', '--output', archive, commit], { cwd: root });
  await run('tar', ['-xf', archive], { cwd: home });
  process.stderr.write(`building the baseline release, commit ${commit}; this takes some minutes, and only once\n`);
  await run('npm', ['run', 'build'], { cwd: home });
  for (const unused of ['source.tar', 'target', 'native', 'ts', 'test', 'bench'])
    await rm(join(home, unused), { recursive: true, force: true });
}
