import { type ChildProcess, type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { root } from './command-wrapper.js';

/** Extracts the code blocks in one language from a section of a document, without its subsections. */
export function blocksOf(heading: string, document = 'README.md', language = 'sh'): readonly string[] {
  const [, section = ''] = readFileSync(join(root, document), 'utf8').split(`## ${heading}\n`);
  const [body = ''] = section.split(/\n##+ /);
  return [...body.matchAll(/```(\w+)\n([\s\S]*?)```/g)].flatMap(([, name, block = '']) => (name === language ? block : []));
}

/**
 * Runs a script in its own process group, so that `killGroup` can kill all that it starts. A watchdog in the group reads a pipe from
 * the test process. If that process dies, the pipe closes and the watchdog kills the group.
 */
export function spawnShell(cwd: string, script: string): ChildProcessWithoutNullStreams {
  const watchdog = '(read _ <&3; kill -9 0) &> /dev/null & disown';
  return spawn('bash', ['-c', `${watchdog}\n${script}`], { cwd, detached: true, stdio: ['pipe', 'pipe', 'pipe', 'pipe'] });
}

/** Runs lines in a shell, as a reader of the README would, and returns the output. */
export async function runInShell(directory: string, lines: readonly string[], timeoutMs = 120_000) {
  const script = ['shopt -s expand_aliases', ...lines].join('\n');
  const shell = spawnShell(directory, script);
  let stdout = '';
  let stderr = '';
  shell.stdout.setEncoding('utf8').on('data', (text: string) => {
    stdout += text;
  });
  shell.stderr.setEncoding('utf8').on('data', (text: string) => {
    stderr += text;
  });
  // If a line hangs, the test fails with the output so far.
  const limit = setTimeout(() => killGroup(shell), timeoutMs);
  const [code] = await once(shell, 'exit');
  clearTimeout(limit);
  killGroup(shell);
  return { code: code as number | null, stdout, stderr };
}

/** Kills a detached process and its children. */
export function killGroup({ pid }: ChildProcess): void {
  try {
    if (pid !== undefined) process.kill(-pid, 'SIGKILL');
  } catch {
    // No processes were left.
  }
}

/** Makes a folder look like a clone that has been built, in which `npm run cluster` listens on `host`. */
export function imitateClone(directory: string, host: string): void {
  const tool = `#!/bin/sh\nexec "${process.execPath}" tools/cluster.ts "$@" --host ${host}\n`;
  mkdirSync(join(directory, 'bin'));
  writeFileSync(join(directory, 'bin/cluster'), tool, { mode: 0o755 });
  writeFileSync(join(directory, 'package.json'), JSON.stringify({ scripts: { cluster: 'exec bin/cluster' } }));
  for (const name of ['dist', 'node_modules', 'tools']) symlinkSync(join(root, name), join(directory, name));
}
