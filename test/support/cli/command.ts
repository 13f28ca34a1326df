import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { on, once } from 'node:events';
import { fileURLToPath } from 'node:url';

const main = fileURLToPath(new URL('../../../dist/cli/main.js', import.meta.url));

export interface CommandResult {
  readonly status: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

/** A running CLI process whose stdin, stdout and stderr the test controls. */
export interface RunningCommand {
  readonly child: ChildProcessWithoutNullStreams;
  /** Resolves when the process exits. */
  readonly result: Promise<CommandResult>;
}

export function startCommand(args: readonly string[], directory?: string): RunningCommand {
  const child = spawn(process.execPath, [main, ...args], { stdio: ['pipe', 'pipe', 'pipe'], cwd: directory });
  // Ignore EPIPE from a command that exits without reading all its input.
  child.stdin.on('error', () => undefined);
  const output = { stdout: '', stderr: '' };
  child.stdout.setEncoding('utf8').on('data', (text: string) => {
    output.stdout += text;
  });
  child.stderr.setEncoding('utf8').on('data', (text: string) => {
    output.stderr += text;
  });
  const result = once(child, 'close').then(([status]) => ({ status: status as number | null, ...output }));
  return { child, result };
}

/** Runs a command to completion with the given stdin. */
export function runCommand(args: readonly string[], input: string | Uint8Array = ''): Promise<CommandResult> {
  const { child, result } = startCommand(args);
  child.stdin.end(input);
  return result;
}

/** Helpers that run commands against one gateway, with the options in `login`. `start` always starts a process. */
export function commandsAt(gateway: string, login: readonly string[] = [], run = runCommand) {
  const at = ['--bootstrap', gateway, ...login];
  return {
    run: (args: readonly string[], input: string | Uint8Array = '') => run([...args, ...at], input),
    start: (args: readonly string[]) => startCommand([...args, ...at]),
    /** Runs a command that must succeed, and returns its stdout. */
    async out(args: readonly string[], input: string | Uint8Array = ''): Promise<string> {
      const { status, stdout, stderr } = await run([...args, ...at], input);
      if (status !== 0) throw new Error(`${args.join(' ')} exited with ${status}: ${stderr}${stdout}`);
      return stdout;
    },
    /** Runs `cluster status`, and returns its stdout whatever the verdict is. */
    async status(...options: string[]): Promise<string> {
      const { status, stdout, stderr } = await run(['cluster', 'status', ...options, ...at], '');
      if (![0, 8, 9].includes(status ?? 1)) throw new Error(`cluster status exited with ${status}: ${stderr}`);
      return stdout;
    },
  };
}

export function linesOf(text: string): readonly string[] {
  return text.split('\n').slice(0, -1);
}

export function jsonLinesOf(text: string): readonly Record<string, unknown>[] {
  return linesOf(text).map((line) => JSON.parse(line) as Record<string, unknown>);
}

/** Waits until a stream's output matches `pattern`. */
export async function waitForOutput(stream: NodeJS.ReadableStream, pattern: RegExp): Promise<void> {
  let text = '';
  for await (const [chunk] of on(stream, 'data')) {
    text += String(chunk);
    if (pattern.test(text)) return;
  }
}
