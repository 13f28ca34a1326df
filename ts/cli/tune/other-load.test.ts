import { expect, test } from 'vitest';
import { coresAllowed } from '../../native/cores.js';
import { otherLoadWarnings, watchOtherLoad } from './other-load.js';

// In one second, this process and its children use 40 ticks and 512 MB, which is a million sectors.
test.each([
  ['only this process and the kernel', 40, 1_020_000, /^$/],
  ['another program on the cores', 100, 1_000_000, /used 0.6 cores during/],
  ['another program on the drive', 40, 1_150_000, /programs read and wrote 51 MB\/s/],
])('warns of exactly the load that is not its own, with %s', (_, ticks, sectors, warning) => {
  let [files, ms]: [Record<string, string>, number] = [{}, 0];
  const otherLoad = watchOtherLoad(
    ['sda', 'sda'],
    (path) => files[path],
    () => ms,
  );
  ms = 1000;
  files = {
    '/proc/stat': `cpu  900 0 0\ncpu${coresAllowed()[0]} ${ticks} 0 50\ncpu9999 100 0 0`,
    '/proc/self/stat': '7 (a) b) R 1 1 1 0 -1 0 0 0 0 0 10 5 30 5',
    '/proc/self/io': 'wchar: 900000000\nread_bytes: 12000000\nwrite_bytes: 500000000\ncancelled_write_bytes: 0',
    '/sys/block/sda/stat': `1   0   20000   1   1   0   ${sectors - 20_000}   1`,
  };
  expect(otherLoadWarnings(otherLoad(), 'tuning').join()).toMatch(warning);
});
