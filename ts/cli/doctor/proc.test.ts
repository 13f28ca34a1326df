import { expect, test } from 'vitest';
import { findMount, parseLimit, parseStatusNumber } from './proc.js';

const limits = `Limit                     Soft Limit           Hard Limit           Units
Max open files            1024                 524288               files
Max locked memory         8388608              unlimited            bytes
`;

test('parseLimit handles numbers, unlimited and a missing row', () => {
  expect(parseLimit(limits, 'Max open files')).toEqual({ soft: 1024, hard: 524288 });
  expect(parseLimit(limits, 'Max locked memory')).toEqual({ soft: 8388608, hard: Number.POSITIVE_INFINITY });
  expect(parseLimit(limits, 'Max open')).toBeUndefined();
});

test('parses a number from /proc/PID/status', () => {
  const status = 'Name:\tnode\nVmLck:\t      12 kB\nSeccomp:\t2\nCapEff:\t0000000000004000\n';
  expect(parseStatusNumber(status, 'Seccomp')).toBe(2);
  expect(parseStatusNumber(status, 'VmPin')).toBeUndefined();
});

const mountinfo = `27 1 254:0 / / rw,relatime - ext4 /dev/vda rw,discard
30 27 0:30 / /srv/with\\040space rw,noatime shared:5 master:1 - xfs /dev/nvme0n1 rw,attr2
31 27 0:31 / /srv/a rw - tmpfs tmpfs rw
32 27 0:32 / /srv/a rw - ext4 /dev/nvme1n1 rw,barrier=0
`;

test('findMount picks the longest matching mount point, and the later of two at the same path', () => {
  expect(findMount(mountinfo, '/srv/with space/data')).toMatchObject({ type: 'xfs', source: '/dev/nvme0n1' });
  expect(findMount(mountinfo, '/srv/ab')).toMatchObject({ point: '/', type: 'ext4' });
  expect(findMount(mountinfo, '/srv/a')).toMatchObject({ type: 'ext4', options: ['rw', 'barrier=0'] });
  expect(findMount('', '/')).toBeUndefined();
});
