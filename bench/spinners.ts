import { spawn } from 'node:child_process';
import { once } from 'node:events';
import type { Spinners } from './figure.js';

/** Takes a synced figure as it is, and with the cores kept awake: rule 24 of DURABILITY.md. Others have the mode "none". */
export async function inEachMode(
  native: string,
  modes: readonly Spinners[],
  take: (spinners: Spinners) => Promise<void>,
): Promise<void> {
  for (const mode of modes) {
    const stop = startSpinners(native, mode);
    await take(mode);
    await stop();
  }
}

/** Keeps the cores awake where `mode` is "on"; the answer ends that. */
function startSpinners(native: string, mode: Spinners): () => Promise<void> {
  if (mode !== 'on') return async () => undefined;
  // It ends with its standard input, and so with this process.
  const child = spawn(native, ['spin'], { stdio: ['pipe', 'ignore', 'inherit'] });
  const exited = once(child, 'exit');
  return async () => {
    child.stdin.end();
    await exited;
  };
}
