import { appendFileSync, closeSync, cpSync, mkdirSync, openSync, readFileSync, rmSync, writeFileSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { root } from '#paths';
import { spawnStage } from '../stages/spawn-stage.ts';
import type { ProcessResult } from '../stages/tally.ts';
import { activeMutantSource, mutantVariable, withSwitches } from './switches.ts';
import { isTypeScript, type Mutant } from './table.ts';

export interface Verdict {
  readonly isKilled: boolean;
  readonly reason: string;
}

const compileSecondsMax = 900;
// A mutant may make the core hang.
const runSecondsMax = 240;
/** How long the simulator may search for a seed that a mutant fails. */
const searchSecondsMax = 1800;

const targetFolder = join(root, 'target');
// A fixed location lets the compiler build incrementally across runs. The compiled dependencies are shared with the normal
// tests.
const folder = join(targetFolder, 'mutants');
const crate = join(folder, 'native');

/**
 * A copy of the native crate that contains the mutants, of which one is active at a time. Only one process may use it at once.
 * Each test is first run once without any mutant, to check that it passes.
 */
export class MutantSandbox {
  readonly #passing = new Set<string>();
  readonly #lock: string;
  #isCompiled = false;

  private constructor(lock: string) {
    this.#lock = lock;
  }

  static open(mutants: readonly Mutant[]): MutantSandbox {
    mkdirSync(folder, { recursive: true });
    const lock = join(folder, 'lock');
    takeLock(lock);
    for (const path of ['Cargo.toml', 'Cargo.lock', 'native', 'bench/native', 'test/fixtures']) copy(path);
    const inRust = mutants.filter((mutant) => !isTypeScript(mutant));
    for (const file of new Set(inRust.map(({ file }) => file))) {
      const path = join(crate, 'src', file);
      const own = inRust.filter((mutant) => mutant.file === file);
      writeFileSync(path, withSwitches(readFileSync(path, 'utf8'), own));
    }
    appendFileSync(join(crate, 'src', 'lib.rs'), activeMutantSource);
    return new MutantSandbox(lock);
  }

  close(): void {
    rmSync(this.#lock, { force: true });
  }

  async judge(mutant: Mutant): Promise<Verdict> {
    if (isTypeScript(mutant)) return judgeBySimulator(mutant);
    if (!this.#isCompiled) await compile();
    this.#isCompiled = true;
    await this.#checkBaseline(mutant.killedBy);
    return verdictOf(await run(mutant.killedBy, mutant.name), mutant.killedBy.length);
  }

  async #checkBaseline(tests: readonly string[]): Promise<void> {
    const unknown = tests.filter((test) => !this.#passing.has(test));
    if (unknown.length === 0) return;
    const ended = await run(unknown, '');
    if (ended.exitCode !== 0 || countOf(ended) !== unknown.length) {
      throw new Error(`these tests do not all pass without a mutant: ${unknown.join(', ')}\n${ended.output}`);
    }
    for (const test of unknown) this.#passing.add(test);
  }
}

/** The simulator bundles the mutant in place of the source file, and tries one seed after another. */
async function judgeBySimulator(mutant: Mutant): Promise<Verdict> {
  const simulate = (...args: readonly string[]) =>
    spawnStage([process.execPath, 'test/simulation/campaign.mjs', '--shrink-runs', '0', ...args], {
      name: 'the simulator',
      secondsMax: compileSecondsMax + searchSecondsMax,
      shows: 'progress',
    });
  const only = mutant.workload === undefined ? [] : ['--workload', mutant.workload];
  const { output } = await simulate('--edit', JSON.stringify(mutant), ...only, '--seconds', String(searchSecondsMax));
  const [reason, seed] = /^(?:seed (\d+)|plan \w+) fails.*/m.exec(output) ?? [];
  if (!/^\d+ run, \d+ failed$/m.test(output)) throw new Error(`the simulator did not run\n${output}`);
  if (reason === undefined) return { isKilled: false, reason: 'all seeds passed' };
  // simulation.test.ts shows that the directed plans pass without a mutant.
  if (seed !== undefined && (await simulate('--seed', seed, '--runs', '1')).exitCode !== 0)
    throw new Error(`seed ${seed} also fails without a mutant`);
  return { isKilled: true, reason };
}

function takeLock(lock: string): void {
  try {
    const file = openSync(lock, 'wx');
    writeSync(file, String(process.pid));
    closeSync(file);
  } catch {
    const owner = Number(readFileSync(lock, 'utf8'));
    if (isAlive(owner)) throw new Error(`process ${owner} is already running mutants in this folder`);
    rmSync(lock, { force: true });
    takeLock(lock);
  }
}

function isAlive(pid: number): boolean {
  try {
    return process.kill(pid, 0);
  } catch {
    return false;
  }
}

// Copy every file afresh, because cargo goes by modification times and its last build may have had other mutants.
function copy(path: string): void {
  rmSync(join(folder, path), { recursive: true, force: true });
  cpSync(join(root, path), join(folder, path), { recursive: true });
}

function cargo(...args: readonly string[]): readonly [string, ...string[]] {
  const bare = ['--config', 'profile.test.package.millrace-native.debug=false'];
  const manifest = join(crate, 'Cargo.toml');
  return ['cargo', 'test', '--locked', '--no-default-features', '--lib', '--manifest-path', manifest, ...bare, ...args];
}

const env = { CARGO_TARGET_DIR: targetFolder, RUST_BACKTRACE: '0' };

async function compile(): Promise<void> {
  const watch = { name: 'compiling the mutants', secondsMax: compileSecondsMax, env, shows: 'progress' } as const;
  const ended = await spawnStage(cargo('--no-run'), watch);
  if (ended.exitCode !== 0)
    throw new Error(`${ended.output}\nsome mutants do not compile; the errors refer to the files in ${crate}`);
}

function run(tests: readonly string[], mutant: string): Promise<ProcessResult> {
  const watch = {
    name: 'tests',
    secondsMax: runSecondsMax,
    env: { ...env, [mutantVariable]: mutant },
    shows: 'progress',
  } as const;
  return spawnStage(cargo('--', '--exact', ...tests), watch);
}

function countOf({ output }: ProcessResult): number {
  return Number(/^running (\d+) tests?$/m.exec(output)?.[1] ?? 0);
}

function verdictOf(ended: ProcessResult, count: number): Verdict {
  if (countOf(ended) !== count) throw new Error(`the tests did not run\n${ended.output}`);
  if (ended.exitCode === 0) return { isKilled: false, reason: 'all tests passed' };
  const failed = [...ended.output.matchAll(/^test (\S+) \.\.\. FAILED$/gm)].map(([, test]) => test);
  return { isKilled: true, reason: failed.length > 0 ? failed.join(', ') : `the tests exited with ${ended.exitCode}` };
}
