#!/usr/bin/env node
// The entry point of the `millrace` program. It gives run.ts a `Terminal` on the process's stdout, stderr and SIGINT, and sets
// the exit code. The first Ctrl-C calls the command's `drain` handler, if it has one, so that it can finish its work. A second
// one exits at once.

import { once } from 'node:events';
import { BrokenInvariant } from '@millrace/common/assert';
import { exitCodes } from '../model/exit-codes.js';
import type { Terminal } from './command.js';
import { runCommandLine } from './run.js';

/**
 * Signals within this interval count as one Ctrl-C. Under npm the process gets two: one from the terminal and one forwarded
 * by npm.
 */
const sameInterruptMs = 1_000;

let drain: (() => void) | undefined;
let drainingSinceMs = Number.NEGATIVE_INFINITY;
let shouldContinue: (error: NodeJS.ErrnoException) => boolean = () => false;
let isOutputLost = false;
let drained: Promise<void> | undefined;

/**
 * Resolves when stdout can accept more data. All waiters share one promise, because a listener per write would add up to
 * hundreds.
 */
function outputDrained(): Promise<void> {
  const end = () => {
    drained = undefined;
  };
  // An error also ends the wait. The error handler below deals with it.
  drained ??= once(process.stdout, 'drain').then(end, end);
  return drained;
}

const terminal: Terminal = {
  out: (text) => {
    if (!isOutputLost) process.stdout.write(text);
  },
  error: (text) => void process.stderr.write(text),
  bytes: (chunk) => {
    return isOutputLost || process.stdout.write(chunk) ? undefined : outputDrained();
  },
  isStderrTty: process.stderr.isTTY === true,
  isStdoutTty: process.stdout.isTTY === true,
  onInterrupt: (callback) => {
    drain = callback;
  },
  onOutputLost: (callback) => {
    shouldContinue = callback;
  },
};

process.on('SIGINT', () => {
  process.exitCode = exitCodes.interrupted.code;
  const callback = drain;
  drain = undefined;
  if (callback !== undefined) {
    drainingSinceMs = performance.now();
    callback();
  } else if (performance.now() - drainingSinceMs > sameInterruptMs) {
    // Exit now: either the command has no interrupt handler, or this is a second Ctrl-C.
    process.exit();
  }
});

// Node prints the error and its stack trace. The exit code can only be overridden in the exit handler.
process.on('uncaughtExceptionMonitor', (error) => {
  if (!(error instanceof BrokenInvariant)) return;
  process.once('exit', () => {
    process.exitCode = exitCodes.invariantBroken.code;
  });
});

process.stdout.on('error', (error: NodeJS.ErrnoException) => {
  isOutputLost = true;
  if (shouldContinue(error)) return;
  // As in `millrace log dump … | head`: the reader has closed the pipe, which is not an error.
  if (error.code === 'EPIPE') process.exit();
  terminal.error(`millrace: stdout: ${error.message}\n`);
  process.exit(exitCodes.failed.code);
});

// There is nowhere left to report a stderr error.
process.stderr.on('error', () => undefined);

const reason = await runCommandLine(process.argv.slice(2), terminal);
process.exitCode ??= exitCodes[reason].code;
