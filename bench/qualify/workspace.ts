// Keeps `npm run qualify` away from the data on someone's host.
//
// 1. It writes only inside directories that `mkdtemp` has just created, and it deletes only those. The bench's `openScratch` is
//    not used, because that also deletes whatever is named like the directory of an earlier run.
// 2. Its nodes get no settings from the host. A `MILLRACE_JOIN` in the environment, or a millrace.config.json in the working
//    directory, would connect them to a real cluster.
// 3. Its children have exited before the directories are deleted, whether it finishes, fails or gets a signal.

import {
  accessSync,
  constants,
  existsSync,
  mkdtempSync,
  readdirSync,
  readlinkSync,
  realpathSync,
  statfsSync,
  statSync,
} from 'node:fs';
import { join } from 'node:path';
import { lockHolder } from '#ts/native/lock-holder';
import { killChild } from '../harness/child.js';
import { freeSizeOf } from '../harness/free-space.js';
import { removeScratch } from '../harness/scratch.js';
import type { Drive } from './plan.js';

/** Kafka's properties file gives other characters a meaning or another encoding, so Kafka would write to a different path. */
const plainPath = /^[\w ./@+=-]+$/;
/** The variables that configure a node or Kafka's JVM. */
const settingVariable = /^(MILLRACE_|KAFKA_)/;
/** The types of tmpfs and ramfs in statfs(2). */
const memoryFilesystems = [0x01021994, 0x858458f6];
const exitWaitMsMax = 30_000;
const exitPollMs = 50;

/** Describes a directory that the user has given, or returns why it cannot be used. */
export function inspectDrive(given: string): Drive | string {
  if (!existsSync(given)) return `${given} does not exist: check that its drive is mounted, or create it`;
  const path = realpathSync(given);
  const status = statSync(path);
  if (!status.isDirectory()) return `${given} is not a directory`;
  if (!plainPath.test(path)) return `${path} may contain only ASCII letters, digits, spaces and _./@+=-`;
  if (memoryFilesystems.includes(statfsSync(path).type)) return `${given} is in memory, which the loads would fill: give a drive`;
  const holder = lockHolder(path);
  if (holder !== undefined) return `${given} is the data directory of a running node (process ${holder}): stop it first`;
  if (existsSync(join(path, 'meta.properties')))
    return `${given} is a log directory of Kafka, which does not start if it finds another folder there: give one beside it`;
  try {
    accessSync(path, constants.W_OK | constants.X_OK);
  } catch {
    return `${given} is not writable for this user: create a directory in it with sudo install -d -o "$USER" DIRECTORY, and give that`;
  }
  return { path, device: status.dev, freeSize: freeSizeOf(path) };
}

/** Creates a directory on each drive, and makes the first the working directory. They are deleted when this process exits. */
export function openWorkspace(drives: readonly Drive[]): readonly string[] {
  const directories: string[] = [];
  process.on('exit', () => {
    killChild();
    process.chdir('/');
    waitForChildren(directories);
    for (const directory of directories) removeScratch(directory);
  });
  // Children run in their own process groups, so a signal from the terminal does not reach them.
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGQUIT'] as const) process.on(signal, () => process.exit(130));
  for (const { path } of drives) directories.push(mkdtempSync(join(path, 'millrace-qualify-')));
  for (const name of Object.keys(process.env).filter((each) => settingVariable.test(each))) delete process.env[name];
  process.chdir(directories[0] ?? '');
  return directories;
}

/**
 * A killed process may still complete a write. The node of `millrace qualify` is in another process group, and its supervisor
 * kills it a moment later. Every descendant has its working directory in the workspace, so that is what this waits for.
 */
function waitForChildren(directories: readonly string[]): void {
  const endMs = performance.now() + exitWaitMsMax;
  const blocker = new Int32Array(new SharedArrayBuffer(4));
  while (processesIn(directories).length > 0 && performance.now() < endMs) Atomics.wait(blocker, 0, 0, exitPollMs);
}

/** Returns the ids of the processes whose working directory is one of these, or below one. */
export function processesIn(directories: readonly string[]): readonly string[] {
  const isInside = (pid: string) => {
    try {
      const path = `${readlinkSync(`/proc/${pid}/cwd`).replace(/ \(deleted\)$/, '')}/`;
      return directories.some((directory) => path.startsWith(`${directory}/`));
    } catch {
      // The process has exited, or belongs to another user.
      return false;
    }
  };
  return readdirSync('/proc').filter((name) => /^\d+$/.test(name) && isInside(name));
}
