import { type ChildProcess, spawn } from 'node:child_process';
import { stripVTControlCharacters } from 'node:util';
import { root } from '#paths';
import type { ProcessResult } from './tally.js';

const lineEveryMs = 15_000;
const outputSizeMax = 4 << 20;

// Disable colour, because escape codes would break the patterns that parse the output.
const { FORCE_COLOR: _, ...environment } = process.env;
const plain = { ...environment, NO_COLOR: '1', CARGO_TERM_COLOR: 'never' };

interface SpawnOptions {
  readonly name: string;
  readonly secondsMax: number;
  readonly env?: Readonly<Record<string, string>> | undefined;
  /** Whether to stream the output instead of keeping it to show on failure. */
  readonly isLive: boolean;
}

/** Runs a command until it exits or reaches its time limit, so that a hung test cannot hang the run. */
export async function spawnStage(command: readonly [string, ...string[]], options: SpawnOptions): Promise<ProcessResult> {
  const [file, ...args] = command;
  // Use a separate process group, so that killing it also kills its children.
  const child = spawn(file, args, {
    cwd: root,
    env: { ...plain, ...options.env },
    stdio: ['ignore', 'pipe', 'pipe'],
    detached: true,
  });
  const output = collectOutput(child, options.isLive);
  const stopWatching = supervise(child, options);
  try {
    const exitCode = await exitCodeOf(child);
    return { exitCode, output: output() };
  } catch (error) {
    return { exitCode: 127, output: `${output()}${String(error)}\n` };
  } finally {
    stopWatching();
  }
}

// Keeps only the end of a long output, which is where failures are reported.
function collectOutput(child: ChildProcess, isLive: boolean): () => string {
  let output = '';
  const take = (chunk: string) => {
    output = (output + stripVTControlCharacters(chunk)).slice(-outputSizeMax);
    if (isLive) process.stdout.write(chunk);
  };
  child.stdout?.setEncoding('utf8').on('data', take);
  child.stderr?.setEncoding('utf8').on('data', take);
  return () => output;
}

function exitCodeOf(child: ChildProcess): Promise<number> {
  return new Promise((resolve, reject) => {
    child.on('error', reject);
    child.on('close', (code, signal) => resolve(code ?? (signal === 'SIGINT' ? 130 : 137)));
  });
}

function supervise(child: ChildProcess, { name, secondsMax, isLive }: SpawnOptions): () => void {
  const startedMs = performance.now();
  const progress = setInterval(() => {
    if (!isLive) console.log(`  … ${name}, ${Math.round((performance.now() - startedMs) / 1000)} s`);
  }, lineEveryMs);
  const limit = setTimeout(() => {
    console.log(`  ${name} exceeded ${secondsMax} s and was killed`);
    killGroup(child);
  }, secondsMax * 1000);
  // Several stages may be running. Only the first signal handler gets to run, but every exit handler does.
  const interrupt = () => process.exit(130);
  const kill = () => killGroup(child);
  process.on('exit', kill);
  process.on('SIGINT', interrupt);
  process.on('SIGTERM', interrupt);
  return () => {
    clearInterval(progress);
    clearTimeout(limit);
    process.off('exit', kill);
    process.off('SIGINT', interrupt);
    process.off('SIGTERM', interrupt);
  };
}

function killGroup(child: ChildProcess): void {
  if (child.pid === undefined || child.exitCode !== null) return;
  process.kill(-child.pid, 'SIGKILL');
}
