import { existsSync } from 'node:fs';
import { expect, test } from 'vitest';
import { runChild } from './child.js';

const shell = (script: string, secondsMax: number, lines: string[] = []) =>
  runChild({ file: 'sh', args: ['-c', script], secondsMax, onLine: (line) => lines.push(line) });

test('delivers whole lines, including a last line without a newline', async () => {
  const lines: string[] = [];
  expect(await shell('echo one; printf "two"', 60, lines)).toBeUndefined();
  expect(lines).toEqual(['one', 'two']);
});

test('reports the exit status and stderr of a failed child', async () => {
  expect(await shell('echo it broke >&2; exit 3', 60)).toBe('ended with 3: it broke');
  expect(await shell('kill -9 $$', 60)).toBe('ended with SIGKILL');
  expect(await runChild({ file: 'no-such-program', args: [], secondsMax: 60, onLine: () => undefined })).toMatch(/ENOENT/);
});

test('kills a child that exceeds its time limit, along with its descendants', async () => {
  const lines: string[] = [];
  expect(await shell('sleep 600 & echo $!; wait', 0.3, lines)).toMatch(/^took more than/);
  await expect.poll(() => existsSync(`/proc/${lines[0]}/cwd`) || lines.length !== 1).toBe(false);
});

test('kills the descendants of a child that was itself killed', async () => {
  const lines: string[] = [];
  expect(await shell('sleep 600 >/dev/null 2>&1 & echo $!; kill -9 $$', 60, lines)).toBe('ended with SIGKILL');
  await expect.poll(() => existsSync(`/proc/${lines[0]}/cwd`) || lines.length !== 1).toBe(false);
});
