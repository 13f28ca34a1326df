import { expect, test } from 'vitest';
import { type Machine, mountOf, profileOf } from './machine.js';

const mountinfo = [
  '21 1 254:0 / / rw,relatime - ext4 /dev/vda rw',
  '22 21 0:20 / /tmp rw - tmpfs tmpfs rw',
  '23 21 259:1 / /data rw,noatime shared:1 - xfs /dev/nvme0n1 rw',
  '24 23 259:2 / /data/two\\040words rw - ext4 /dev/nvme1n1 rw',
  '25 21 259:3 / /data rw,nodev - btrfs /dev/nvme2n1 rw',
  '',
].join('\n');

test('finds the deepest mount containing a path, and the last one on the same mount point', () => {
  expect(mountOf(mountinfo, '/home/x')).toEqual({ type: 'ext4', device: '/dev/vda', options: 'rw,relatime' });
  expect(mountOf(mountinfo, '/tmp')).toMatchObject({ type: 'tmpfs' });
  expect(mountOf(mountinfo, '/data/x')).toEqual({ type: 'btrfs', device: '/dev/nvme2n1', options: 'rw,nodev' });
});

test('does not match a mount point that is only a string prefix of the path', () => {
  expect(mountOf(mountinfo, '/database')).toMatchObject({ device: '/dev/vda' });
});

test('handles a mount point containing a space', () => {
  expect(mountOf(mountinfo, '/data/two words/x')).toMatchObject({ device: '/dev/nvme1n1' });
});

test('the hardware profile name is usable as a file name', () => {
  const machine = {
    cores: 2,
    memoryGib: 24,
    processor: 'Intel(R) Xeon(R) CPU @ 2.20GHz',
    filesystem: { type: 'ext4' },
  } as Machine;
  expect(profileOf(machine)).toBe('2-cores-24-gib-intel-xeon-ext4');
});
