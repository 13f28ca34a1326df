import { spawn } from 'node:child_process';
import { root } from './paths.mjs';
import { UserError } from './problem.mjs';
import { Progress } from './progress.mjs';

/**
 * @typedef {object} StepOptions
 * @property {import('./lock.mjs').Lock | undefined} lock
 * @property {Readonly<Record<string, string>>} [env] variables to add to the environment
 * @property {(stderr: string) => string | undefined} [progressIn] extracts the progress from the end of stderr
 * @property {(stdout: string, stderr: string) => string} [errorsIn] selects the output to show on failure; all by default
 */

/**
 * Runs a long command, shows its progress and returns its stdout. Its output is shown only if it fails.
 * @param {string} name
 * @param {string} command
 * @param {readonly string[]} args
 * @param {StepOptions} options
 * @returns {Promise<string>}
 */
export async function step(name, command, args, { lock, env, progressIn, errorsIn = (stdout, stderr) => stdout + stderr }) {
  const child = spawn(command, args, { cwd: root, env: { ...process.env, ...env }, stdio: ['ignore', 'pipe', 'pipe'] });
  if (child.pid !== undefined) lock?.recordChild(child.pid);
  const progress = new Progress(name);
  let stdout = '';
  let stderr = '';
  child.stdout.setEncoding('utf8').on('data', (chunk) => {
    stdout += chunk;
  });
  child.stderr.setEncoding('utf8').on('data', (chunk) => {
    stderr += chunk;
    // Not just the chunk, which may end in the middle of a line.
    progress.detail = progressIn?.(stderr.slice(-1_000)) ?? progress.detail;
  });
  /** @type {string | undefined} */
  const failure = await new Promise((resolve) => {
    child.on('error', (error) => resolve(error.message));
    child.on('close', (code, signal) => resolve(code === 0 ? undefined : `it exited with ${signal ?? code}`));
  });
  progress.end(failure === undefined ? 'done' : 'failed');
  if (failure !== undefined) throw new UserError(`${errorsIn(stdout, stderr).trimEnd()}\n${name} failed: ${failure}`);
  return stdout;
}
