import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { onTestFinished } from 'vitest';
import { newDirectory } from './directory.js';

const tool = fileURLToPath(new URL('../../tools/example.ts', import.meta.url));

/** Starts what `npm run example -- ARGS` runs. The test file must call `removeDirectoriesAfterwards`. */
export async function startExample(...args: readonly string[]) {
  const temporary = await newDirectory();
  const child = spawn(process.execPath, [tool, ...args], {
    env: { ...process.env, TMPDIR: temporary },
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const exited = once(child, 'close');
  onTestFinished(async () => {
    child.kill();
    await exited;
  });
  let output = '';
  child.stdout.on('data', (chunk) => {
    output += chunk;
  });
  return { temporary, exited, output: () => output, interrupt: () => child.kill('SIGINT') };
}
