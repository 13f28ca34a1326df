import { expect, test } from 'vitest';
import { parseLibraries } from './system-libraries.js';

const headers = `
  NEEDED               libstdc++.so.6
  NEEDED               libm.so.6
  NEEDED               libc.so.6
    0x0d696919 0x00 09 GLIBC_2.9
    0x069691b4 0x00 05 GLIBC_2.34
    0x08922974 0x00 04 GLIBCXX_3.4
`;

test('the dependencies name each package once, and the newest glibc version that is used', () => {
  expect(parseLibraries(headers)).toEqual({ glibc: '2.34', debianPackages: ['libc6', 'libstdc++6'] });
});

test("a distribution's Node.js, which needs its own shared libraries, is refused", () => {
  expect(() => parseLibraries(`${headers}  NEEDED               libnode.so.115\n`)).toThrow(
    /libnode.so.115, which a host may lack/,
  );
});
