// What processes cost while nothing happens, as Linux counts it.

import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';

export interface IdleCosts {
  /** Per second, over all threads. */
  readonly wakeups: number;
  /** The TCP segments with data that the process has sent, per second. */
  readonly messages: number;
  readonly corePercent: number;
  readonly sockets: number;
  readonly residentMiB: number;
}

function totalsOf(pid: number) {
  const sum = (file: string, pattern: RegExp) =>
    readdirSync(`/proc/${pid}/task`)
      .map((thread) => Number(pattern.exec(readFileSync(`/proc/${pid}/task/${thread}/${file}`, 'utf8'))?.[1]))
      .reduce((total, value) => total + value, 0);
  return {
    wakeups: sum('status', /^voluntary_ctxt_switches:\s+(\d+)/m),
    cpuNs: sum('schedstat', /^(\d+)/),
    atMs: performance.now(),
  };
}

/** Returns the number of TCP segments that each connection has sent, grouped by process ID. */
function segmentsByProcess(): ReadonlyMap<number, ReadonlyMap<string, number>> {
  const table = execFileSync('ss', ['--tcp', '--info', '--numeric', '--processes', '--oneline'], { maxBuffer: 2 ** 28 });
  const byProcess = new Map<number, Map<string, number>>();
  for (const [, addresses = '', pid, count] of `${table}`.matchAll(/(\S+ +\S+) +users:\S+?pid=(\d+).* data_segs_out:(\d+)/g))
    byProcess.set(Number(pid), (byProcess.get(Number(pid)) ?? new Map()).set(addresses.replace(/ +/, ' '), Number(count)));
  return byProcess;
}

export async function measureIdleCosts(pids: readonly number[], durationMs: number): Promise<readonly IdleCosts[]> {
  const [segmentsBefore, startMs] = [segmentsByProcess(), performance.now()];
  const before = pids.map(totalsOf);
  await sleep(durationMs);
  const after = pids.map(totalsOf);
  const [segmentsAfter, endMs] = [segmentsByProcess(), performance.now()];
  return pids.map((pid, index) => {
    const growth = (name: keyof ReturnType<typeof totalsOf>) => (after[index]?.[name] ?? 0) - (before[index]?.[name] ?? 0);
    const sent = [...(segmentsAfter.get(pid) ?? [])].map(
      ([socket, count]) => count - (segmentsBefore.get(pid)?.get(socket) ?? 0),
    );
    return {
      wakeups: Math.round((1000 * growth('wakeups')) / growth('atMs')),
      messages: Math.round((1000 * sent.reduce((total, count) => total + count, 0)) / (endMs - startMs)),
      corePercent: Math.round(growth('cpuNs') / growth('atMs') / 100) / 100,
      sockets: sent.length,
      residentMiB: Math.round(Number(/VmRSS:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]) / 1024),
    };
  });
}
