import { spawn } from 'node:child_process';
import { once } from 'node:events';
import type { Spinners } from './measurement.js';

/**
 * Runs a measurement once per spinner mode. Synced writes are measured both normally and with the cores kept awake (rule 24
 * of DURABILITY.md). Other measurements use the mode "none".
 */
export async function inEachMode(
  native: string,
  modes: readonly Spinners[],
  measure: (spinners: Spinners) => Promise<void>,
): Promise<void> {
  for (const mode of modes) {
    const stop = startSpinners(native, mode);
    await measure(mode);
    await stop();
  }
}

/** Keeps the cores awake if `mode` is "on". Returns a function that stops the spinners. */
function startSpinners(native: string, mode: Spinners): () => Promise<void> {
  if (mode !== 'on') return async () => undefined;
  // The spinner exits when its stdin closes, so it cannot outlive this process.
  const child = spawn(native, ['spin'], { stdio: ['pipe', 'ignore', 'inherit'] });
  const exited = once(child, 'exit');
  return async () => {
    child.stdin.end();
    await exited;
  };
}
