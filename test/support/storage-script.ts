import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect } from 'vitest';

const script = (name: string) => fileURLToPath(new URL(`../integration/storage/workers/${name}`, import.meta.url));

/** Runs a script in a child process, because the bugs these tests look for abort the process. */
export async function runScript(name: string, ...args: string[]): Promise<string> {
  const { stdout, stderr } = await promisify(execFile)(process.execPath, ['--expose-gc', script(name), ...args]);
  expect(stderr).toBe('');
  return stdout;
}
