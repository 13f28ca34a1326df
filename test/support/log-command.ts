import { spawn, spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';

const main = fileURLToPath(new URL('../../dist/cli/main.js', import.meta.url));

export interface CommandResult {
  readonly status: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

/** Runs a command to completion. */
export function millrace(args: readonly string[], input = ''): CommandResult {
  const { status, stdout, stderr } = spawnSync(process.execPath, [main, ...args], {
    input,
    encoding: 'utf8',
    maxBuffer: 1 << 28,
  });
  return { status, stdout, stderr };
}

/** Starts a command with its stdio piped to the test. */
export function startMillrace(args: readonly string[]) {
  return spawn(process.execPath, [main, ...args], { stdio: ['pipe', 'pipe', 'pipe'] });
}

export interface AckLine {
  readonly topic: string;
  readonly partition: number;
  readonly base: number;
  readonly last: number;
  readonly crc: number;
}

export interface DumpLine extends AckLine {
  readonly epoch: number;
  readonly segment: number;
  readonly position: number;
  readonly file: string;
  readonly records?: readonly { readonly offset: number; readonly value: unknown; readonly timestamp: number }[];
}

export function parseDump(stdout: string): readonly DumpLine[] {
  return lines(stdout).map((line) => JSON.parse(line) as DumpLine);
}

function lines(text: string): readonly string[] {
  return text.split('\n').slice(0, -1);
}
