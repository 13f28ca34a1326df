import { spawn } from 'node:child_process';
import { once } from 'node:events';
import type { CoresAwake } from './measurement.js';

/**
 * Runs a measurement once per mode. Synced writes are measured both normally and with the cores kept awake, because a
 * sync can take ten times longer while cores sleep. Other measurements use the mode "none".
 */
export async function inEachMode(
  native: string,
  modes: readonly CoresAwake[],
  measure: (coresAwake: CoresAwake) => Promise<void>,
): Promise<void> {
  for (const mode of modes) {
    const stop = keepCoresAwake(native, mode);
    await measure(mode);
    await stop();
  }
}

/** Keeps the cores awake if `mode` is "on". Returns a function that lets them sleep again. */
function keepCoresAwake(native: string, mode: CoresAwake): () => Promise<void> {
  if (mode !== 'on') return async () => undefined;
  // The child exits when its stdin closes, so it cannot outlive this process.
  const child = spawn(native, ['keep-cores-awake'], { stdio: ['pipe', 'ignore', 'inherit'] });
  const exited = once(child, 'exit');
  return async () => {
    child.stdin.end();
    await exited;
  };
}
