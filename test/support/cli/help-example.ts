import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { expect } from 'vitest';
import { registry } from '../../../ts/cli/registry.js';

/** Runs the example from a command's --help and expects it to succeed. `directory` must have the command wrapper in `bin`. */
export async function runHelpExample(commandName: string, directory: string): Promise<void> {
  const path = `${join(directory, 'bin')}:${process.env['PATH']}`;
  const example = (await registry.find((row) => row.commandName === commandName)?.load())?.example ?? '';
  const env = { ...process.env, PATH: path, XDG_CONFIG_HOME: directory };
  const shell = spawn('bash', ['-o', 'pipefail', '-c', example], { cwd: directory, env });
  let output = '';
  for (const stream of [shell.stdout, shell.stderr]) {
    stream.setEncoding('utf8').on('data', (text: string) => {
      output += text;
    });
  }
  shell.stdin.end();
  const [status] = await once(shell, 'close');
  expect({ example, status, said: output }).toEqual({ example, status: 0, said: expect.stringMatching(/./) });
}
