import { spawn } from 'node:child_process';
import { root } from './paths.mjs';
import { UserError } from './problem.mjs';

const lineEveryMs = 15_000;
const redrawEveryMs = 1_000;

/**
 * Runs a long command and returns its stdout. Shows its name and elapsed seconds on stderr, because stdout belongs to the
 * tool that runs afterwards. Its output is shown only if it fails.
 * @param {string} name
 * @param {string} command
 * @param {readonly string[]} args
 * @param {import('./lock.mjs').Lock} lock
 * @returns {Promise<string>}
 */
export async function step(name, command, args, lock) {
  const stop = showProgress(name);
  try {
    return await collect(name, command, args, lock);
  } finally {
    stop();
  }
}

/** @param {string} name @param {string} command @param {readonly string[]} args @param {import('./lock.mjs').Lock} lock */
async function collect(name, command, args, lock) {
  const child = spawn(command, args, { cwd: root, stdio: ['ignore', 'pipe', 'pipe'] });
  if (child.pid !== undefined) lock.recordChild(child.pid);
  /** @type {Buffer[]} */
  const stdout = [];
  /** @type {Buffer[]} */
  const both = [];
  child.stdout.on('data', (chunk) => {
    stdout.push(chunk);
    both.push(chunk);
  });
  child.stderr.on('data', (chunk) => both.push(chunk));
  /** @type {string | undefined} */
  const failure = await new Promise((resolve) => {
    child.on('error', (error) => resolve(error.message));
    child.on('close', (code, signal) => resolve(code === 0 ? undefined : `it exited with ${signal ?? code}`));
  });
  if (failure !== undefined)
    throw new UserError(`${withoutJsonLines(Buffer.concat(both).toString())}\n${name} failed: ${failure}`);
  return Buffer.concat(stdout).toString();
}

// Removes cargo's JSON messages, which are interleaved with its human-readable output.
/** @param {string} output */
function withoutJsonLines(output) {
  const lines = output.trimEnd().split('\n');
  return lines.filter((line) => !line.startsWith('{"reason":')).join('\n');
}

/** @param {string} name */
function showProgress(name) {
  const startedMs = performance.now();
  const isTerminal = process.stderr.isTTY === true;
  const show = () => {
    const line = `${name} … ${Math.round((performance.now() - startedMs) / 1000)} s`;
    process.stderr.write(isTerminal ? `\r${line}` : `${line}\n`);
  };
  show();
  const timer = setInterval(show, isTerminal ? redrawEveryMs : lineEveryMs);
  return () => {
    clearInterval(timer);
    show();
    if (isTerminal) process.stderr.write('\n');
  };
}
