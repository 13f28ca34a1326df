import { linkSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';

// A cross-process lock. Node has no flock, and deleting a lock file whose holder looks dead is racy, because a second
// deletion would remove the new holder's file. The lock is therefore a series of files 1, 2, 3, ... whose highest number
// never decreases:
//
// ```
// take     if no process in the highest file n is alive, link(2) our own file to n+1, which fails if another process was faster
// check    drop our file unless it is still the highest (n+1 and n+2 may have come and gone since we read n)
// release  replace file n+1 with an empty one, which names no live process and stays the highest
// tidy     the holder of n+1 removes the lower files
// ```
//
// A killed holder may leave a child (npm, cargo, tsc) that is still writing, so the child also counts as a holder.

const retryMs = 100;

/** A lock held by this process until `release`, or until both the process and its recorded children have exited. */
export class Lock {
  #pids = [process.pid];

  /** @param {string} file @param {string} draft */
  constructor(file, draft) {
    this.file = file;
    this.draft = draft;
  }

  /** @param {number} childPid */
  recordChild(childPid) {
    this.#pids.push(childPid);
    this.#write(this.#pids);
  }

  release() {
    this.#write([]);
  }

  /** @param {readonly number[]} pids */
  #write(pids) {
    writeFileSync(this.draft, pids.map(identityOf).join('\n'));
    renameSync(this.draft, this.file);
  }
}

/**
 * @param {string} folder
 * @param {() => void} [onWait] called once if another process holds it
 * @returns {Promise<Lock>}
 */
export async function takeLock(folder, onWait = undefined) {
  mkdirSync(folder, { recursive: true });
  let lock = tryLock(folder);
  if (lock === undefined) onWait?.();
  while (lock === undefined) {
    await sleep(retryMs);
    lock = tryLock(folder);
  }
  return lock;
}

/** @param {string} folder @returns {Lock | undefined} */
export function tryLock(folder) {
  const last = highest(folder);
  if (last > 0 && isHeld(join(folder, String(last)))) return undefined;
  const file = join(folder, String(last + 1));
  const draft = join(folder, `draft-${process.pid}`);
  writeFileSync(draft, identityOf(process.pid));
  try {
    linkSync(draft, file);
  } catch (error) {
    if (/** @type {NodeJS.ErrnoException} */ (error).code === 'EEXIST') return undefined;
    throw error;
  } finally {
    rmSync(draft, { force: true });
  }
  if (highest(folder) > last + 1) {
    rmSync(file);
    return undefined;
  }
  removeBelow(folder, last + 1);
  return new Lock(file, draft);
}

/** @param {string} folder */
function numbers(folder) {
  return readdirSync(folder)
    .filter((name) => /^\d+$/.test(name))
    .map(Number);
}

/** @param {string} folder */
function highest(folder) {
  return Math.max(0, ...numbers(folder));
}

/** @param {string} folder @param {number} limit */
function removeBelow(folder, limit) {
  for (const number of numbers(folder)) {
    if (number < limit) rmSync(join(folder, String(number)), { force: true });
  }
}

/** @param {string} file */
function isHeld(file) {
  /** @type {string} */
  let content;
  try {
    content = readFileSync(file, 'utf8');
  } catch {
    return true; // The file was removed after we listed it, so another process is active. Try again.
  }
  return content.split('\n').some((line) => line !== '' && identityOf(Number(line.split(' ')[0])) === line);
}

/**
 * Identifies a process by pid, start time and boot ID, because pids are reused, especially after a reboot. Returns '' for a
 * dead process.
 * @param {number} pid
 */
function identityOf(pid) {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, 'utf8');
    // The command name may contain spaces and parentheses. The text after its last parenthesis starts at field 3 (state).
    const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
    if (fields[0] === 'Z' || fields[0] === 'X') return '';
    const boot = readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim();
    return `${pid} ${fields[19]} ${boot}`;
  } catch {
    return '';
  }
}
