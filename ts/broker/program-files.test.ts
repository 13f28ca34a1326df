import { readFileSync } from 'node:fs';
import { expect, test, vi } from 'vitest';
import { ProgramFiles } from './program-files.js';

vi.mock('node:fs', { spy: true });

test('each file is read once, and a path without a file reads nothing', () => {
  const files = new ProgramFiles();
  const paths = ['/sdk.js', '/index.html', '/sdk.js', '/missing.js', '/sdk-missing.js', '/assets', '/sdk.js.map'];
  vi.mocked(readFileSync).mockClear();
  expect(paths.filter((path) => files.find(path) !== undefined)).toEqual(paths.slice(0, 3));
  expect(readFileSync).toHaveBeenCalledTimes(2);
});
