import { execFileSync } from 'node:child_process';
import { readFileSync, realpathSync } from 'node:fs';
import { availableParallelism, cpus, loadavg, release, totalmem } from 'node:os';
import { stolenMeter } from './meters/steal-time.js';

/** The machine and build that produced a set of results. */
export interface Machine {
  readonly date: string;
  readonly commit: string;
  readonly cores: number;
  readonly processor: string;
  readonly memoryGib: number;
  readonly kernel: string;
  readonly node: string;
  /** The filesystem of the benchmark directory. */
  readonly filesystem: Mount;
  /** One-minute load averages, which show what else was running. */
  readonly loadBefore: number;
  readonly loadAfter: number;
  /** Steal time during the session: the share of the demanded CPU time that the hypervisor withheld. */
  readonly stealShare: number;
}

/** What must be equal for two sets of results to be comparable. */
export interface Hardware extends Pick<Machine, 'cores' | 'processor' | 'memoryGib'> {
  readonly filesystem: Pick<Mount, 'type'>;
}

export interface Mount {
  readonly type: string;
  readonly device: string;
  readonly options: string;
}

/**
 * Returns a name for the hardware that is usable as a file name. Only results with the same profile are compared. Kernel
 * and Node versions are not part of it, because their effect is worth measuring.
 */
export function profileOf({ cores, memoryGib, processor, filesystem }: Hardware): string {
  const description = `${cores} cores ${memoryGib} gib ${processor} ${filesystem.type}`.toLowerCase();
  // "(R)", "CPU" and the like carry no information, and not every kernel reports them.
  const plain = description.replace(/\((r|tm)\)|\b(cpu|processor)\b|@.*ghz/g, ' ');
  return plain.replace(/[^a-z0-9.]+/g, '-').replace(/^-|-$/g, '');
}

export interface SessionStart {
  readonly date: string;
  readonly load: number;
  readonly stolen: () => number;
}

export function startSession(): SessionStart {
  return { date: new Date().toISOString(), load: loadNow(), stolen: stolenMeter() };
}

export function describeMachine(root: string, directory: string, start: SessionStart): Machine {
  return {
    date: start.date,
    commit: commitOf(root),
    cores: availableParallelism(),
    processor: cpus()[0]?.model ?? 'unknown',
    memoryGib: Math.round(totalmem() / 2 ** 30),
    kernel: release(),
    node: process.versions.node,
    filesystem: mountOf(readFileSync('/proc/self/mountinfo', 'utf8'), realpathSync(directory)),
    loadBefore: start.load,
    loadAfter: loadNow(),
    stealShare: start.stolen(),
  };
}

function loadNow(): number {
  return loadavg()[0] ?? 0;
}

function commitOf(root: string): string {
  try {
    const git = (...args: string[]) =>
      execFileSync('git', args, { cwd: root, encoding: 'utf8', stdio: ['ignore', 'pipe', 'ignore'] });
    const changed = git('status', '--porcelain').trim() === '' ? '' : ' with changes';
    return `${git('rev-parse', 'HEAD').trim()}${changed}`;
  } catch {
    return 'unknown';
  }
}

/**
 * Finds the mount that holds a path: the longest mount point containing it, and the last one if several share that mount
 * point.
 */
export function mountOf(mountinfo: string, path: string): Mount {
  let found = { pointSize: 0, type: 'unknown', device: 'unknown', options: '' };
  for (const line of mountinfo.split('\n')) {
    // See proc_pid_mountinfo(5): id, parent, device number, root, mount point, options, optional fields, a dash, type, source.
    const [before = '', after = ''] = line.split(' - ');
    const [, , , , point = '', options = ''] = before.split(' ');
    const [type = '', device = ''] = after.split(' ');
    const folder = unescaped(point);
    if (folder.length >= found.pointSize && containsPath(folder, path))
      found = { pointSize: folder.length, type, device, options };
  }
  const { type, device, options } = found;
  return { type, device, options };
}

function containsPath(folder: string, path: string): boolean {
  return folder !== '' && (folder === '/' || path === folder || path.startsWith(`${folder}/`));
}

// Spaces and other special characters are escaped as three octal digits.
function unescaped(point: string): string {
  return point.replace(/\\([0-7]{3})/g, (_, digits: string) => String.fromCharCode(Number.parseInt(digits, 8)));
}
