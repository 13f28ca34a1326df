import { type ChildProcess, spawn } from 'node:child_process';
import { appendFileSync, writeFileSync } from 'node:fs';
import type { Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { stripVTControlCharacters } from 'node:util';
import { root } from '#paths';
import type { ProcessResult } from './tally.ts';

const lineEveryMs = 15_000;
const interrupts = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const;
const outputSizeMax = 4 << 20;

// Disable colour, because escape codes would break the patterns that parse the output.
const { FORCE_COLOR: _, ...environment } = process.env;
const plain = { ...environment, NO_COLOR: '1', CARGO_TERM_COLOR: 'never' };

interface SpawnOptions {
  readonly name: string;
  readonly secondsMax: number;
  readonly env?: Readonly<Record<string, string>> | undefined;
  /** Receives the output while the command runs. */
  readonly logFile?: string;
  /** What to print while the command runs: its output, or a line now and then. By default, nothing. */
  readonly shows?: 'output' | 'progress';
}

export interface Cost {
  readonly seconds: number;
  /**
   * The CPU time of the command and its descendants. It lacks a process whose parent exited without waiting for it, such as
   * Chromium's renderers.
   */
  readonly cpuSeconds: number;
}

/**
 * Runs its arguments, and then writes their CPU time to descriptor 3. Node has no call that returns that of a child. The
 * descriptor is a socket, which ends when this process dies. The subshell then kills the group.
 */
const timingScript = '(read _ <&3; kill -9 0) & "$@" 3>&-; status=$?; times >&3; exit $status';

/** Runs a command until it exits or reaches its time limit, so that a hung test cannot hang the run. */
export async function spawnStage(command: readonly [string, ...string[]], options: SpawnOptions): Promise<ProcessResult & Cost> {
  const startedMs = performance.now();
  // Use a separate process group, so that killing it also kills its children.
  const child = spawn('/bin/sh', ['-c', timingScript, 'sh', ...command], {
    cwd: root,
    env: { ...plain, ...options.env },
    stdio: ['ignore', 'pipe', 'pipe', 'pipe'],
    detached: true,
  });
  const output = collectOutput(child, options);
  const times = text(child.stdio[3] as Readable);
  // A process that a test has left behind would slow the later stages.
  child.on('exit', () => killGroup(child));
  const stopWatching = supervise(child, options);
  try {
    const exitCode = await exitCodeOf(child);
    const parts = [...(await times).matchAll(/(\d+)m([\d.]+)/g)].map(
      ([, minutes, seconds]) => 60 * Number(minutes) + Number(seconds),
    );
    const cpuSeconds = parts.reduce((sum, part) => sum + part, 0);
    const seconds = (performance.now() - startedMs) / 1000;
    return {
      exitCode: child.stdout?.readableEnded && child.stderr?.readableEnded ? exitCode : 137,
      output: output(),
      seconds,
      cpuSeconds,
    };
  } finally {
    stopWatching();
  }
}

// Keeps only the end of a long output, which is where failures are reported.
function collectOutput(child: ChildProcess, { shows, logFile }: SpawnOptions): () => string {
  let output = '';
  if (logFile !== undefined) writeFileSync(logFile, '');
  const take = (chunk: string) => {
    output = (output + stripVTControlCharacters(chunk)).slice(-outputSizeMax);
    if (logFile !== undefined) appendFileSync(logFile, chunk);
    if (shows === 'output') process.stdout.write(chunk);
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

function supervise(child: ChildProcess, { name, secondsMax, shows }: SpawnOptions): () => void {
  const startedMs = performance.now();
  const progress = setInterval(() => {
    if (shows === 'progress') console.log(`  … ${name}, ${Math.round((performance.now() - startedMs) / 1000)} s`);
  }, lineEveryMs);
  const limit = setTimeout(() => {
    console.log(`  ${name} exceeded ${secondsMax} s and was killed`);
    killGroup(child);
    // A process that has left the group may keep these open. Output that has not ended counts as a failure.
    child.stdout?.destroy();
    child.stderr?.destroy();
  }, secondsMax * 1000);
  // Several stages may be running. Only the first signal handler gets to run, but every exit handler does.
  const interrupt = () => {
    console.error('interrupted; add --resume to continue');
    process.exit(130);
  };
  const kill = () => killGroup(child);
  process.setMaxListeners(0).on('exit', kill);
  for (const signal of interrupts) process.on(signal, interrupt);
  return () => {
    clearInterval(progress);
    clearTimeout(limit);
    process.off('exit', kill);
    for (const signal of interrupts) process.off(signal, interrupt);
  };
}

function killGroup(child: ChildProcess): void {
  try {
    if (child.pid !== undefined) process.kill(-child.pid, 'SIGKILL');
  } catch {
    // The group has no processes left.
  }
}
