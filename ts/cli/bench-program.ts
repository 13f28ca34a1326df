import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import type { ExitReason } from '../model/exit-codes.js';
import type { Terminal } from './command.js';

// The path is relative to dist/cli, where this file is compiled to.
const runner = fileURLToPath(new URL('../bench/runner.js', import.meta.url));
/** The load generators are built from source on the machine that runs the benchmark. */
const sources = fileURLToPath(new URL('../../bench/native/Cargo.toml', import.meta.url));

/** The file descriptor of stderr. */
export const stderr = 2;

const reasons: Readonly<Record<number, ExitReason>> = { 0: 'done', 2: 'wrongUsage', 130: 'interrupted' };

/** Runs the benchmark in a child process, so that the CLI does not import it. `output` selects where its stdout goes. */
export async function runBench(
  args: readonly string[],
  terminal: Terminal,
  output: 'inherit' | typeof stderr = 'inherit',
): Promise<ExitReason> {
  if (![runner, sources].every(existsSync)) {
    terminal.error(
      'millrace: the benchmark builds its load generators from source and is not included in installed packages; ' +
        'run "npm run bench" in a clone of the Millrace repository\n',
    );
    return 'failed';
  }
  const child = spawn(process.execPath, [runner, ...args], { stdio: ['inherit', output, 'inherit'] });
  // The child receives Ctrl-C too. Wait for it to clean up its files.
  terminal.onInterrupt(() => undefined);
  const forward = () => void child.kill('SIGTERM');
  process.on('SIGTERM', forward);
  const [code] = (await once(child, 'exit')) as [number | null];
  process.off('SIGTERM', forward);
  return reasons[code ?? 1] ?? 'failed';
}
