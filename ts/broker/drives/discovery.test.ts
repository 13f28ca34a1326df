import { expect, test } from 'vitest';
import { type Contents, type FoundDirectory, pathInFilesystem, planDrives, unmountedDisk } from './discovery.js';

const fstab = `
# /dev/old /srv ext4 defaults 0 2
UUID=1 / ext4 defaults 0 1
/dev/nvme1n1   /mnt/data/   xfs nofail 0 2
/dev/nvme2n1\t/mnt/my\\040disk\txfs nofail 0 2
/dev/sda2 none swap sw 0 0
`;
const rootOnly = '/dev/root / ext4 rw 0 0\n';

test.each([
  ['/mnt/data', '/mnt/data'],
  ['/mnt/data/millrace', '/mnt/data'],
  ['/mnt/my disk/millrace', '/mnt/my disk'],
  ['/mnt/database', undefined],
  ['/srv/millrace', undefined],
  ['/home/ann/data', undefined],
])('with only the root filesystem mounted, the missing disk of %s is %s', (path, expected) => {
  expect(unmountedDisk(path, fstab, rootOnly)).toBe(expected);
});

test('a disk that is mounted is not reported', () => {
  expect(unmountedDisk('/mnt/data/millrace', fstab, `${rootOnly}/dev/nvme1n1 /mnt/data xfs rw 0 0\n`)).toBeUndefined();
});

test.each([
  ['mounted', '2 1 259:1 / /mnt/a rw - xfs /dev/nvme1n1 rw', '/data'],
  ['not mounted', '', '/mnt/a/data'],
  ['not mounted, under a bind mount', '2 1 8:1 /mnt/a/data /mnt/a/data rw - ext4 /dev/root rw', '/mnt/a/data'],
])('the path of a directory inside its filesystem shows that its drive is %s', (_, mount, expected) => {
  expect(pathInFilesystem('/mnt/a/data', `1 0 8:1 / / rw - ext4 /dev/root rw\n${mount}\n`)).toBe(expected);
});

const drives = [1, 2].map((id) => ({ id, path: `/mnt/${id}`, pathInFilesystem: '/' }));
const drive = (driveId: number, directoryId = 'node'): Contents => ({
  kind: 'drive',
  file: { directoryId, driveId, startsMissed: 0, version: 1, drives, opened: [] },
});

/** What a start does with each directory if the first is drive 1, or why it refuses. */
function planWith(second: Partial<FoundDirectory>, mustExist = false): string {
  const found = drives.map(({ path }, index) => ({
    path,
    pathInFilesystem: '/',
    contents: drive(1),
    ...(index > 0 && { contents: { kind: 'empty' } as const, ...second }),
  }));
  const plan = planDrives(found, mustExist);
  return plan.ok ? plan.value.drives.map(({ action }) => action).join() : plan.error;
}

test.each<[string, Partial<FoundDirectory>, string]>([
  ['the second drive under another path', { path: '/other', contents: drive(2) }, 'open,open'],
  ['an empty filesystem in the place of the second drive', {}, 'open,replacement'],
  ['the bare mount point of the second drive', { pathInFilesystem: '/mnt/2' }, 'open,missing'],
  ['a drive that cannot be read', { contents: { kind: 'unreadable', problem: 'EIO' } }, 'open,failed'],
  ['an empty directory at a new path', { path: '/mnt/3' }, 'open,new'],
  ['a new path whose disk is not mounted', { path: '/mnt/3', unmounted: '/mnt/3' }, 'is not mounted'],
  ['a drive of another node', { contents: drive(2, 'other') }, 'different nodes'],
  ['the directory of a node with one drive', { contents: { kind: 'standalone' } }, 'different nodes'],
  ['a copy of the first drive', { contents: drive(1) }, 'the same drive'],
])('a start recognizes %s', (_, second, expected) => {
  expect(planWith(second)).toContain(expected);
});

test('with data-must-exist, no empty directory becomes a drive', () => {
  expect([planWith({}, true), planWith({ path: '/mnt/3' }, true)]).toEqual(['open,missing', expect.stringContaining('forbids')]);
});

test('when the second drive has taken the place of the first, its own bare mount point does not become a drive', () => {
  const shifted = { path: '/mnt/1', pathInFilesystem: '/', contents: drive(2) };
  const bare = { path: '/mnt/2', pathInFilesystem: '/mnt/2', contents: { kind: 'empty' } } as const;
  for (const mustExist of [false, true]) {
    const drives = [
      { id: 2, action: 'open' },
      { id: 1, action: 'missing', path: '/mnt/2', pathInFilesystem: '/' },
    ];
    expect(planDrives([shifted, bare], mustExist)).toMatchObject({ value: { drives } });
  }
  const moved = { path: '/mnt/3', pathInFilesystem: '/', contents: drive(1) };
  expect(planDrives([shifted, bare, moved], false)).toMatchObject({ error: expect.stringContaining('mounted elsewhere') });
});
