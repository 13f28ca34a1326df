import { Readable } from 'node:stream';
import { vi } from 'vitest';
import { runCommandLine } from '../../../ts/cli/run.js';
import { exitCodes } from '../../../ts/model/exit-codes.js';
import type { CommandResult } from './command.js';

/**
 * Runs a command like `runCommand`, but in this process, which saves half a second of CPU time. Signals, pipes and the exit of
 * the process need a real one. A command that reads stdin must be given an input, and only one such command may run at a time.
 */
export async function runInProcess(args: readonly string[], input: string | Uint8Array = ''): Promise<CommandResult> {
  const stream = Object.assign(Readable.from([Buffer.from(input)]), { fd: 0 }) as typeof process.stdin;
  const stdin = input.length === 0 ? undefined : vi.spyOn(process, 'stdin', 'get').mockReturnValue(stream);
  const stdout: Uint8Array[] = [];
  let stderr = '';
  try {
    const reason = await runCommandLine(args, {
      out: (text) => void stdout.push(Buffer.from(text)),
      bytes: (chunk) => void stdout.push(chunk),
      error: (text) => {
        stderr += text;
      },
      isStderrTty: false,
      isStdoutTty: false,
      onInterrupt: () => undefined,
      onOutputLost: () => undefined,
    });
    return { status: exitCodes[reason].code, stdout: Buffer.concat(stdout).toString(), stderr };
  } finally {
    stdin?.mockRestore();
  }
}
