// The release that the upgrade test starts from. test/fixtures/baseline-release.txt names its tag. Until there is one,
// the test starts from the present program.

import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { dist, root } from '#paths';
import { installed } from '../../bench/peers/installed.js';
import { baselinePath, releasedTagIn } from '../../tools/tidy/surface-rule.js';

const run = promisify(execFile);
const pin = join(root, baselinePath);
const programPaths = ['native', 'packages', 'proto', 'ts', 'Cargo.lock', 'package-lock.json', ':!*.md'];

/** Returns the path of the baseline's `millrace` script. It is built from the repository's history, unless the program is unchanged. */
export async function buildBaselineRelease(): Promise<string> {
  const tag = releasedTagIn(readFileSync(pin, 'utf8'));
  if (tag === undefined) return join(dist, 'cli/main.js');
  const changes = await run('git', ['diff', '--name-only', tag, '--', ...programPaths], { cwd: root }).catch((cause) => {
    throw new Error(`cannot find the baseline release ${tag}; run \`git fetch --tags\``, { cause });
  });
  if (changes.stdout === '') return join(dist, 'cli/main.js');
  return join(await installed('baseline-release', [pin], (home) => build(tag, home)), 'dist/cli/main.js');
}

async function build(tag: string, home: string): Promise<void> {
  const archive = join(home, 'source.tar');
  await run('git', ['archive', '--output', archive, tag], { cwd: root });
  await run('tar', ['-xf', archive], { cwd: home });
  process.stderr.write(`building the baseline release ${tag}; this takes some minutes, and only once\n`);
  await run('npm', ['run', 'build'], { cwd: home });
  for (const unused of ['source.tar', 'target', 'native', 'ts', 'test', 'bench'])
    await rm(join(home, unused), { recursive: true, force: true });
}
