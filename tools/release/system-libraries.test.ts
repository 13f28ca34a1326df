import { expect, test } from 'vitest';
import { parseGlibcVersion } from './system-libraries.ts';

const headers = `
  NEEDED               libstdc++.so.6
  NEEDED               libm.so.6
  NEEDED               libc.so.6
    0x0d696919 0x00 09 GLIBC_2.9
    0x069691b4 0x00 05 GLIBC_2.34
    0x08922974 0x00 04 GLIBCXX_3.4
  SONAME               libstdc++.so.6
`;

test('hosts need the newest glibc version that is used', () => {
  expect(parseGlibcVersion(headers)).toBe('2.34');
});

test('a binary that needs a library that is not packaged is refused', () => {
  expect(() => parseGlibcVersion(`${headers}  NEEDED               libnode.so.115\n`)).toThrow(
    /libnode.so.115, which a host may lack/,
  );
});
