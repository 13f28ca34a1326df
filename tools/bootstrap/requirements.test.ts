import { expect, test } from 'vitest';
import { isAtLeast, requireHost } from './requirements.mjs';

test.each([
  ['rustc 1.100.1', true],
  ['2.0.0', true],
  ['1.99.3', false],
  ['0.120.0', false],
  ['v1.100.0', true],
  ['', false],
])('%j reaches 1.100: %s', (text, expected) => {
  expect(isAtLeast(text, [1, 100])).toBe(expected);
});

test('the first release of a JDK has no minor version, and is recent enough', () => {
  expect(isAtLeast('openjdk 25 2025-09-16\nOpenJDK 64-Bit Server VM (build 25+36)', [25, 0])).toBe(true);
  expect(isAtLeast('javac 21.0.8', [25, 0])).toBe(false);
});

test('reports an unsupported platform and an old Node version', () => {
  expect(() => requireHost({ platform: 'darwin', nodeVersion: '26.0.0' })).toThrow('Linux only');
  expect(() => requireHost({ platform: 'linux', nodeVersion: '24.16.0' })).toThrow('install Node 26');
  expect(() => requireHost({ platform: 'linux', nodeVersion: '26.0.0' })).not.toThrow();
});
