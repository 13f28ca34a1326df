import { expect, test } from 'vitest';
import { availableResources } from './resources.js';

test.each<[string, string, Record<string, string>, number[]]>([
  ['no cgroup', '', {}, [32, 9000]],
  ['no limits', '0::/a', { 'a/cpu.max': 'max 100000\n', 'a/memory.max': 'max\n' }, [32, 9000]],
  ['a container', '0::/', { 'cpu.max': '250000 100000\n', 'memory.max': '500\n' }, [3, 500]],
  [
    'a limited parent',
    '0::/a/b',
    { 'a/cpu.max': '4 1', 'a/b/cpu.max': '8 1', 'a/memory.high': '7', 'a/b/memory.max': '9' },
    [4, 7],
  ],
  ['limits above the host', '0::/', { 'cpu.max': '64 1', 'memory.max': '10000' }, [32, 9000]],
  [
    'a container on cgroup v1',
    '4:memory:/docker/x\n3:cpu,cpuacct:/docker/x',
    { 'memory/memory.limit_in_bytes': '600', 'cpu,cpuacct/cpu.cfs_quota_us': '50', 'cpu,cpuacct/cpu.cfs_period_us': '100' },
    [1, 600],
  ],
  ['cgroup v1 without a quota', '3:cpu:/', { 'cpu/cpu.cfs_quota_us': '-1', 'cpu/cpu.cfs_period_us': '100' }, [32, 9000]],
])('finds the cores and memory with %s', (_, groups, files, [coresCount, memorySize]) => {
  const read = (path: string) => (path === '/proc/self/cgroup' ? groups : files[path.replace('/sys/fs/cgroup/', '')]);
  expect(availableResources({ coresCount: 32, memorySize: 9000 }, read)).toEqual({ coresCount, memorySize });
});
