import { execFileSync } from 'node:child_process';
import { copyFileSync, cpSync, mkdirSync, readdirSync, readFileSync, rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { root } from '#paths';
import { sanitizerStages } from './stages/jobs.ts';
import { runSelected } from './stages/select.ts';
import { spawnStage } from './stages/spawn-stage.ts';
import type { Stage } from './stages/stage.ts';
import { add, byExitCode, emptyTally, oneFailed, onePassed, type ResultParser } from './stages/tally.ts';
import { listFiles } from './tidy/tree.ts';

// `npm run sanitize -- [--only STAGE]` builds the addon with AddressSanitizer and runs the usual tests, including their
// worker threads, and the leak checker. RUSTC_BOOTSTRAP enables the sanitizer without a nightly toolchain. An addon does not
// include the sanitizer runtime, so the C compiler's runtime is preloaded, which also covers memory that Node allocates.

const target = join(root, 'target', 'sanitize');
/** A copy of the repository for the tests, containing the sanitized addon. */
const tree = join(target, 'tree');
const exitCodeOfFindings = 99;

const sanitizerEnv = { RUSTC_BOOTSTRAP: '1', RUSTFLAGS: '-Zsanitizer=address -Cforce-frame-pointers=yes' };

/** Builds the sanitized addon and returns its path. Passing `--target` keeps build scripts and macros uninstrumented. */
async function buildAddon(): Promise<string> {
  const version = execFileSync('rustc', ['-vV'], { encoding: 'utf8' });
  const triple = /^host: (.*)$/m.exec(version)?.[1] ?? '';
  const pathOptions = ['--package', 'millrace-native', '--target', triple, '--target-dir', target];
  const command = ['cargo', 'rustc', '--release', '--locked', '--lib', '--crate-type', 'cdylib', ...pathOptions] as const;
  const built = await spawnStage(command, { name: 'compiling', secondsMax: 1_800, env: sanitizerEnv, shows: 'progress' });
  if (built.exitCode !== 0) throw new Error(built.output);
  return join(target, triple, 'release', 'libmillrace_native.so');
}

/** This test is left out, because it runs curl, which hangs when AddressSanitizer is in LD_PRELOAD. */
const shellTest = 'test/e2e/cli/readme.test.ts';
/** These folders are symlinked, not copied. npm's workspace links point to the original packages/, so a copy would load twice. */
const linked = ['node_modules', 'packages'];

function createTestTree(addon: string): void {
  rmSync(tree, { recursive: true, force: true });
  const sources = listFiles(root).filter((path) => path !== shellTest && !linked.some((name) => path.startsWith(`${name}/`)));
  for (const path of ['dist', ...sources]) cpSync(join(root, path), join(tree, path), { recursive: true });
  for (const name of linked) symlinkSync(join(root, name), join(tree, name));
  copyFileSync(addon, join(tree, 'dist', 'millrace.node'));
}

const runtime = execFileSync('cc', ['-print-file-name=libasan.so'], { encoding: 'utf8' }).trim();

/** The quarantine delays the reuse of freed memory, but is small enough for the tests that measure memory use. */
const options = `exitcode=${exitCodeOfFindings}:quarantine_size_mb=16:use_sigaltstack=0`;

/**
 * Runs a stage in the test tree. The sanitizer writes its reports to files, and any report fails the stage: a test that kills
 * nodes may not notice one that ends by itself.
 */
function sanitized(stage: Stage, { findsLeaks = false, expectedReport = '' } = {}): Stage {
  const folder = join(tree, 'reports', stage.name);
  mkdirSync(folder, { recursive: true });
  const count: ResultParser = (...args) => {
    const reports = readdirSync(folder)
      .filter((name) => name.startsWith('report.'))
      .map((name) => readFileSync(join(folder, name), 'utf8'))
      .filter((text) => text.includes('ERROR'));
    if (expectedReport !== '') return reports.some((text) => text.includes(expectedReport)) ? onePassed : oneFailed;
    for (const report of reports) console.error(report);
    return add(stage.count(...args), { ...emptyTally, failed: reports.length });
  };
  const env = {
    ...stage.env,
    LD_PRELOAD: runtime,
    ASAN_OPTIONS: `${options}:detect_leaks=${findsLeaks ? 1 : 0}:log_path=${join(folder, 'report')}`,
    LSAN_OPTIONS: `suppressions=${join(root, 'test', 'fault', 'sanitize', 'leaks-of-others.txt')}:print_suppressions=0`,
  };
  return { ...stage, command: ['env', `--chdir=${tree}`, ...stage.command], count, env, secondsMax: 10_800 };
}

/** Runs a test script in its own process, with an empty directory. */
function scriptStage(name: string, path: string, ...args: readonly string[]): Stage {
  const empty = join(tree, 'target', name);
  mkdirSync(empty, { recursive: true });
  return { name, command: [process.execPath, '--expose-gc', path, empty, ...args], count: byExitCode };
}

/** The first stage is a positive control, which proves that the sanitizer detects errors. */
function stages(): readonly Stage[] {
  const control = scriptStage('control', 'test/fault/sanitize/workers/use-after-free.mjs');
  const leaks = [
    scriptStage('leaks-workers', 'test/integration/storage/workers/closing.mjs', '2'),
    scriptStage('leaks-reopening', 'test/integration/storage/workers/repeating.mjs', '2', '20'),
  ];
  return [
    sanitized(control, { expectedReport: 'heap-use-after-free' }),
    ...leaks.map((stage) => sanitized(stage, { findsLeaks: true })),
    ...sanitizerStages.map((stage) => sanitized(stage)),
  ];
}

createTestTree(await buildAddon());
process.exitCode = await runSelected({ sanitize: stages }, process.argv.slice(2));
