import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync } from 'node:fs';
import { join } from 'node:path';
import { root } from '../../support/cli/command-wrapper.js';
import { newDirectory } from '../../support/directory.js';
import { startNode } from '../../support/node-process.mjs';
import { smallInternalTopics } from '../../support/transactions.js';

export const examples = join(root, 'examples');

/** The top-level entries of examples/, excluding git-ignored files left by running them. */
export function shipped(): readonly string[] {
  const options = { cwd: examples, encoding: 'utf8' } as const;
  const names = execFileSync('git', ['ls-files', '--cached', '--others', '--exclude-standard'], options).trim().split('\n');
  return [...new Set(names.map((name) => name.replace(/\/.*/, '')))];
}

export type ExampleFolder = Awaited<ReturnType<typeof prepareExamples>>;

/** Copies examples/ and starts a node. `start` runs a program in the copy, against that node. */
export async function prepareExamples() {
  const path = join(await newDirectory(), 'examples');
  for (const name of shipped()) cpSync(join(examples, name), join(path, name), { recursive: true });
  const { gateway } = await startNode(join(path, 'data'), ['--num-partitions', '2', ...smallInternalTopics]);

  function start(command: string, ...args: readonly string[]) {
    const child = spawn(command, args, { cwd: path, env: { ...process.env, GATEWAY: gateway } });
    let output = '';
    for (const stream of [child.stdout, child.stderr]) {
      stream.setEncoding('utf8').on('data', (chunk: string) => {
        output += chunk;
      });
    }
    const ended = once(child, 'close').then(([status]) => ({ status: status as number | null, output }));
    /** Waits until the output so far matches `pattern`. */
    const waitForOutput = async (pattern: RegExp) => {
      while (!pattern.test(output)) await once(child.stdout, 'data');
    };
    return { child, ended, waitForOutput };
  }

  return { path, gateway, start };
}
