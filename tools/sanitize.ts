import { execFileSync } from 'node:child_process';
import { copyFileSync, cpSync, mkdirSync, rmSync, symlinkSync } from 'node:fs';
import { basename, join } from 'node:path';
import { root } from '#paths';
import { resultsFolderOf } from './stages/results.js';
import { runSelected } from './stages/select.js';
import { spawnStage } from './stages/spawn-stage.js';
import type { Stage } from './stages/stage.js';
import { byExitCode, byVitest, type ResultParser } from './stages/tally.js';

// `npm run sanitize -- [--only STAGE]` builds the addon with AddressSanitizer and runs the usual tests, including their
// worker threads, and the leak checker. RUSTC_BOOTSTRAP enables the sanitizer without a nightly toolchain. An addon does not
// include the sanitizer runtime, so the C compiler's runtime is preloaded, which also covers memory that Node allocates.

const target = join(root, 'native', 'target', 'sanitize');
/** A copy of the repository for the tests, containing the sanitized addon. */
const tree = join(target, 'tree');
const exitCodeOfFindings = 99;

const sanitizerEnv = { RUSTC_BOOTSTRAP: '1', RUSTFLAGS: '-Zsanitizer=address -Cforce-frame-pointers=yes' };

/** Builds the sanitized addon and returns its path. Passing `--target` keeps build scripts and macros uninstrumented. */
async function buildAddon(): Promise<string> {
  const version = execFileSync('rustc', ['-vV'], { encoding: 'utf8' });
  const triple = /^host: (.*)$/m.exec(version)?.[1] ?? '';
  const pathOptions = ['--manifest-path', 'native/Cargo.toml', '--target', triple, '--target-dir', target];
  const command = ['cargo', 'rustc', '--release', '--locked', '--lib', '--crate-type', 'cdylib', ...pathOptions] as const;
  const built = await spawnStage(command, { name: 'compiling', secondsMax: 1_800, env: sanitizerEnv, shows: 'progress' });
  if (built.exitCode !== 0) throw new Error(built.output);
  return join(target, triple, 'release', 'libmillrace_native.so');
}

/** Some tests read documents and examples or build the client package, so those files are copied too. */
const documents = ['docs', 'examples', 'hardware-profiles', 'packaging', 'proto', 'README.md', 'LICENSE'];
const copied = ['dist', 'test', 'ts', 'tools', 'config', 'package.json', 'tsconfig.json', 'vitest.config.ts', ...documents];

/** These tests run shell scripts whose programs (curl) hang with the sanitizer runtime preloaded. */
const shellTests = ['test/e2e/examples', 'test/e2e/cli/readme.test.ts'];

function createTestTree(addon: string): void {
  rmSync(tree, { recursive: true, force: true });
  mkdirSync(join(tree, 'native', 'target'), { recursive: true });
  for (const name of copied) cpSync(join(root, name), join(tree, name), { recursive: true });
  for (const name of shellTests) rmSync(join(tree, name), { recursive: true });
  for (const name of ['node_modules', 'packages', 'bench']) symlinkSync(join(root, name), join(tree, name));
  copyFileSync(addon, join(tree, 'dist', 'millrace.node'));
}

function runtime(): string {
  return execFileSync('cc', ['-print-file-name=libasan.so'], { encoding: 'utf8' }).trim();
}

/** The quarantine delays the reuse of freed memory, but is small enough for the tests that measure memory use. */
const options = `exitcode=${exitCodeOfFindings}:quarantine_size_mb=16:use_sigaltstack=0`;

function environment(withLeaks: boolean) {
  return {
    LD_PRELOAD: runtime(),
    ASAN_OPTIONS: `${options}:detect_leaks=${withLeaks ? 1 : 0}`,
    LSAN_OPTIONS: `suppressions=${join(root, 'test', 'fault', 'sanitize', 'leaks-of-others.txt')}:print_suppressions=0`,
  };
}

/** Returns the command that runs a test script in its own process, with an empty directory. */
function script(path: string, ...args: readonly string[]): Stage['command'] {
  const empty = join(tree, 'native', 'target', basename(path));
  mkdirSync(empty, { recursive: true });
  return [process.execPath, '--expose-gc', join(tree, 'test', path), empty, ...args];
}

const byReport: ResultParser = ({ exitCode, output }) => {
  const isFound = exitCode === exitCodeOfFindings && output.includes('heap-use-after-free');
  return byExitCode({ exitCode: isFound ? 0 : 1, output });
};

const projects = ['unit', 'integration', 'e2e', 'crash'].map((name) => `--project=${name}`);

/** The first stage is a positive control, which proves that the sanitizer detects errors. */
function stages(): readonly Stage[] {
  const errors = environment(false);
  const leaks = environment(true);
  return [
    { name: 'control', command: script('fault/sanitize/workers/use-after-free.mjs'), count: byReport, env: errors },
    { name: 'leaks-workers', command: script('integration/storage/workers/closing.mjs', '2'), count: byExitCode, env: leaks },
    {
      name: 'leaks-reopening',
      command: script('integration/storage/workers/repeating.mjs', '2', '20'),
      count: byExitCode,
      env: leaks,
    },
    {
      name: 'tests',
      command: ['node_modules/.bin/vitest', 'run', '--root', tree, ...projects, 'test/', 'ts/cli/'],
      count: byVitest,
      env: errors,
      secondsMax: 3600,
    },
    {
      name: 'long-tests',
      command: ['node_modules/.bin/vitest', 'run', '--root', tree, '--project=long', 'test/'],
      count: byVitest,
      env: errors,
      secondsMax: 4 * 3600,
    },
  ];
}

createTestTree(await buildAddon());
process.exitCode = await runSelected(resultsFolderOf('sanitize'), stages, ['--jobs=1', ...process.argv.slice(2)]);
