// The cores and memory that this process may use: the host's, or less if its cgroup or one of that group's parents has a limit.
// Node's own figures do not cover all of these limits.

import { availableParallelism, totalmem } from 'node:os';
import { tryReadText } from './system-files.js';

export interface Resources {
  readonly coresCount: number;
  readonly memorySize: number;
}

export function availableResources(
  host: Resources = { coresCount: availableParallelism(), memorySize: totalmem() },
  read = tryReadText,
): Resources {
  const cores = [host.coresCount];
  const sizes = [host.memorySize];
  // A line is `id:controllers:path`. cgroup v2 has no controllers there, and v1 has a mount for each line.
  for (const [, controllers, path = ''] of (read('/proc/self/cgroup') ?? '').matchAll(/^\d+:([^:]*):(.*)$/gm)) {
    for (const parts = path.split('/'); parts.length > 0; parts.pop()) {
      const file = (name: string) => read(`/sys/fs/cgroup/${controllers}${parts.join('/')}/${name}`.replace(/\/+/g, '/'));
      const [quota, period] = file('cpu.max')?.split(' ') ?? [file('cpu.cfs_quota_us'), file('cpu.cfs_period_us')];
      cores.push(Math.ceil(Number(quota) / Number(period)));
      sizes.push(...['memory.max', 'memory.high', 'memory.limit_in_bytes'].map(file).map(Number));
    }
  }
  const lowest = (limits: number[]) => Math.min(...limits.filter((limit) => limit > 0));
  return { coresCount: lowest(cores), memorySize: lowest(sizes) };
}
