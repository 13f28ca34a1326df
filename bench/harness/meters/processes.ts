import { readdirSync, readFileSync, writeFileSync } from 'node:fs';

// Reads a process's resource usage from /proc. Process CPU time includes all its threads, even those that have exited.

/** Clock ticks per second, the time unit of proc_pid_stat(5). It is 100 on every Linux system. */
export const ticksPerSecond = 100;

/** User and system time so far, in seconds. */
export function cpuSecondsOf(pid: number): number {
  return timesIn(`/proc/${pid}/stat`);
}

/** Like `cpuSecondsOf`, plus the time of exited children and their descendants. */
export function cpuSecondsWithChildrenOf(pid: number): number {
  return timesIn(`/proc/${pid}/stat`, 4);
}

export interface ThreadTime {
  readonly id: string;
  /** The first 15 characters of the thread name. */
  readonly name: string;
  readonly cpuSeconds: number;
}

/** Returns the CPU time of each live thread. */
export function threadTimesOf(pid: number): readonly ThreadTime[] {
  return mapThreads(pid, (folder, id) => {
    const name = readFileSync(`${folder}/comm`, 'utf8').trim();
    return { id, name, cpuSeconds: timesIn(`${folder}/stat`) };
  });
}

/** A kernel counter for each thread, by thread id. */
type ThreadCounts = ReadonlyMap<string, number>;

/** Returns the voluntary plus involuntary context switches of each live thread. */
function switchesOf(pid: number): ThreadCounts {
  return new Map(
    mapThreads(pid, (folder, id) => {
      const lines = readFileSync(`${folder}/status`, 'utf8').matchAll(/^(?:non)?voluntary_ctxt_switches:\s+(\d+)$/gm);
      return [id, sumOf([...lines].map(([, count]) => Number(count)))] as const;
    }),
  );
}

/** Sums the increase of a counter over all threads. The increase of a thread that has exited is lost. */
export function increaseSince(before: ThreadCounts, now: ThreadCounts): number {
  let increase = 0;
  for (const [id, count] of now) {
    const was = before.get(id) ?? 0;
    // A lower count means that a new thread has reused the id.
    increase += count < was ? count : count - was;
  }
  return increase;
}

function mapThreads<Value>(pid: number, read: (folder: string, id: string) => Value): readonly Value[] {
  const tasks = `/proc/${pid}/task`;
  return readdirSync(tasks).flatMap((id) => {
    try {
      return [read(`${tasks}/${id}`, id)];
    } catch {
      // The thread has exited in the meantime.
      return [];
    }
  });
}

function sumOf(values: readonly number[]): number {
  return values.reduce((sum, value) => sum + value, 0);
}

function timesIn(path: string, fieldsCount: 2 | 4 = 2): number {
  const stat = readFileSync(path, 'utf8');
  // The command name can contain any character, so split after it. The first field is then the state.
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  const times = fields.slice(11, 11 + fieldsCount).map(Number);
  return sumOf(times) / ticksPerSecond;
}

/** VmRSS, in KiB. */
export function residentKibOf(pid: number): number {
  const status = readFileSync(`/proc/${pid}/status`, 'utf8');
  return Number(/^VmRSS:\s+(\d+) kB$/m.exec(status)?.[1] ?? Number.NaN);
}

/** Resets the process's peak resident memory. The returned function reports the peak since, and its rise above the start. */
export function peakResidentMeter(pid: number): () => { readonly peakKib: number; readonly grownKib: number } {
  writeFileSync(`/proc/${pid}/clear_refs`, '5');
  const startKib = residentKibOf(pid);
  return () => {
    const peakKib = Number(/^VmHWM:\s+(\d+) kB$/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1] ?? Number.NaN);
    return { peakKib, grownKib: peakKib - startKib };
  };
}

const storageThreads = /\((kworker\/|jbd2\/|kswapd|ksoftirqd\/)/;

/**
 * Returns a function that reports the CPU seconds used by the kernel's storage threads, machine-wide, since this call. Time
 * is tracked per thread: a worker exits after minutes of idleness, and its accumulated time would silently drop out of an
 * overall sum.
 */
export function kernelMeter(): () => number {
  const before = storageTimes();
  return () => increaseSince(before, storageTimes()) / 1e9;
}

/** False in a container, or if /proc is mounted with `hidepid`. `kernelMeter` then reports 0. */
export function seesKernelThreads(): boolean {
  return storageTimes().size > 0;
}

/** Returns the CPU time of each kernel storage thread, in nanoseconds. */
function storageTimes(): ThreadCounts {
  const times = new Map<string, number>();
  for (const id of readdirSync('/proc').filter((name) => /^\d+$/.test(name))) {
    const time = storageNanosecondsOf(id);
    if (time !== undefined) times.set(id, time);
  }
  return times;
}

function storageNanosecondsOf(id: string): number | undefined {
  try {
    if (!storageThreads.test(readFileSync(`/proc/${id}/stat`, 'utf8').slice(0, 40))) return undefined;
    return Number(readFileSync(`/proc/${id}/schedstat`, 'utf8').split(' ')[0]);
  } catch {
    // The thread has exited in the meantime.
    return undefined;
  }
}

/** A server's process, or those of all nodes of a cluster. */
export type Pids = number | readonly number[];

export interface ProcessUsage {
  readonly wallSeconds: number;
  readonly cpuSeconds: number;
  /** Context switches of all its threads. */
  readonly switches: number;
  /** Resident memory at the end of the interval. */
  readonly residentKib: number;
}

/** Returns a function that reports the resource usage of a process, or the sum over several, since this call. */
export function meter(processes: Pids): () => ProcessUsage {
  const before = [processes].flat().map((pid) => ({ pid, switches: switchesOf(pid), cpu: cpuSecondsOf(pid) }));
  const wall = performance.now();
  return () => ({
    wallSeconds: (performance.now() - wall) / 1000,
    cpuSeconds: sumOf(before.map(({ pid, cpu }) => cpuSecondsOf(pid) - cpu)),
    switches: sumOf(before.map(({ pid, switches }) => increaseSince(switches, switchesOf(pid)))),
    residentKib: sumOf(before.map(({ pid }) => residentKibOf(pid))),
  });
}

/** Returns the process's resource usage since it started. */
export function usageSinceStart(pid: number): Omit<ProcessUsage, 'wallSeconds'> {
  return { cpuSeconds: cpuSecondsOf(pid), switches: increaseSince(new Map(), switchesOf(pid)), residentKib: residentKibOf(pid) };
}
