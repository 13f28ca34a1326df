import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import type { connect } from '@millrace/client';
import { build as bundle } from 'esbuild';
import { installed } from '../../bench/peers/installed.js';

const run = promisify(execFile);
const root = fileURLToPath(new URL('../..', import.meta.url));
const pin = join(root, 'test/fixtures/previous-release.json');

/** The release that a cluster can be upgraded from, the highest metadata version that it reads, and the path of its SDK. */
export const previousRelease: { readonly commit: string; readonly metadataVersion: number; readonly sdk: string } = JSON.parse(
  readFileSync(pin, 'utf8'),
);

/**
 * Returns the previous release's `millrace` script and its SDK. The first call builds it from the repository's history, which
 * takes minutes, unless PREVIOUS_RELEASE_DIR names a directory that has it built.
 */
export async function previousBuild(): Promise<{ readonly main: string; readonly connect: typeof connect }> {
  const home = process.env['PREVIOUS_RELEASE_DIR'] ?? (await installed('previous-release', [pin], build));
  // Unbundled, its workspaces would resolve to their sources, as ours do in tests. Vitest would transform an `import`.
  const outfile = join(home, 'previous-sdk.cjs');
  await bundle({ entryPoints: [join(home, previousRelease.sdk)], outfile, bundle: true, platform: 'node', logLevel: 'error' });
  const sdk = createRequire(import.meta.url)(outfile);
  return { main: join(home, 'dist/cli/main.js'), connect: sdk.connect };
}

async function build(home: string): Promise<void> {
  const { commit } = previousRelease;
  const archive = join(home, 'source.tar');
  await run('git', ['archive', '--output', archive, commit], { cwd: root }).catch((cause) => {
    const advice = 'run `git fetch --unshallow`, or set PREVIOUS_RELEASE_DIR to a directory in which it is built';
    throw new Error(`cannot find the previous release, commit ${commit}; ${advice}`, { cause });
  });
  await run('tar', ['-xf', archive], { cwd: home });
  process.stderr.write(`building the previous release, commit ${commit}; this takes some minutes, and only once\n`);
  await run('npm', ['run', 'build'], { cwd: home });
  for (const unused of ['source.tar', 'native', 'ts', 'test', 'bench']) await rm(join(home, unused), { recursive: true });
}
