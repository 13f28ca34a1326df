import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, readlinkSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { freePort, installCommandWrapper, root } from '../../support/cli/command-wrapper.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';

removeDirectoriesAfterwards();

/** Extracts the shell code blocks from a section of the README. */
function blocksOf(heading: string): readonly string[] {
  const [, section = ''] = readFileSync(join(root, 'README.md'), 'utf8').split(`## ${heading}\n`);
  const [body = ''] = section.split('\n## ');
  return [...body.matchAll(/```sh\n([\s\S]*?)```/g)].map(([, block = '']) => block);
}

/** Runs lines in a shell, as a reader of the README would, and returns the output. */
async function runInShell(directory: string, lines: readonly string[]) {
  const script = ['shopt -s expand_aliases', ...lines].join('\n');
  // Use a separate process group so that leftover children can be killed with it.
  const shell = spawn('bash', ['-c', script], { cwd: directory, detached: true });
  let stdout = '';
  let stderr = '';
  shell.stdout.setEncoding('utf8').on('data', (text: string) => {
    stdout += text;
  });
  shell.stderr.setEncoding('utf8').on('data', (text: string) => {
    stderr += text;
  });
  const killGroup = () => {
    try {
      process.kill(-(shell.pid ?? 0), 'SIGKILL');
    } catch {
      // No processes were left.
    }
  };
  // If a line hangs, the test fails with the output so far.
  const limit = setTimeout(killGroup, 120_000);
  const [code] = await once(shell, 'exit');
  clearTimeout(limit);
  killGroup();
  return { code: code as number | null, stdout, stderr };
}

test('every command in the README quick start works as described', { timeout: 150_000 }, async () => {
  const directory = await newDirectory();
  symlinkSync(join(root, 'dist'), join(directory, 'dist'));
  const port = await freePort();
  // Install the wrapper at the path that the README uses.
  installCommandWrapper(join(directory, 'node_modules', '.bin'), port);
  const [setUp = '', ...blocks] = blocksOf('The first five minutes');
  // The build already ran before this test. Check that it created the command that the alias points to.
  expect(setUp).toMatch(/^npm run build .*\nalias millrace="\$PWD\/node_modules\/\.bin\/millrace"\n/);
  expect(readlinkSync(join(root, 'node_modules/.bin/millrace'))).toMatch(/dist\/cli\/main\.js$/);
  const all = [setUp.slice(setUp.indexOf('\n') + 1), ...blocks];
  const lines = all.map((block) => `echo "=== "\n${block.replaceAll('127.0.0.1:9080', `127.0.0.1:${port}`)}`);
  const { code, stdout, stderr } = await runInShell(directory, lines);
  expect(code, stderr).toBe(0);
  const [, help, started, numbers, orders, page, program, survivors, doctor, log] = stdout.split('=== \n');
  expect(help).toContain('Usage: millrace COMMAND');
  expect(started).toMatch(/^\{"ready":true.*\nready\n$/);
  expect(numbers).toContain('created numbers: 3 partitions, replication factor 1, durability fsync\n1000000\ntopic numbers, id ');
  expect(stderr).toMatch(/1000000 records written to topic 'numbers' and acknowledged .* durability fsync/);
  expect(JSON.parse(orders?.trim() ?? '')).toMatchObject({ key: 'ann', value: 'three apples', headers: { shop: '7' } });
  expect(stderr).toMatch(/1 record written to topic 'copies' and acknowledged/);
  expect(page).toMatch(/^<title>.*Millrace.*<\/title>\n\d{5,}\n$/);
  expect(program).toContain("durability: 'fsync'");
  expect(program).toContain('ann: three apples\nben: two pears\n');
  expect(survivors).toMatch(/^1\n\{"ready":true.*\n200000\n$/);
  expect(stderr).toMatch(/200000 records written to topic 'survivors' and acknowledged/);
  expect(doctor).toMatch(/sync/);
  expect(log).toMatch(/clean, \d+ batches\nexit code 0\n/);
  // Topic ids are random, so any topic may come last.
  expect(log).toMatch(/\n(numbers|orders|copies|survivors)( +\d+){8}\n$/);
});

test('the README commands do not hang when the node fails to start, and show the cause', async () => {
  const directory = await newDirectory();
  const folder = join(directory, 'bin');
  installCommandWrapper(folder, await freePort());
  writeFileSync(join(directory, 'data'), 'no directory');
  const start = blocksOf('The first five minutes').filter((block) => block.includes('test -s'));
  const [first = '', again = ''] = start.map((block) => block.slice(0, block.indexOf('\n', block.indexOf('test -s'))));
  const second = again.slice(again.indexOf('millrace start'));
  const { stdout } = await runInShell(directory, [`PATH="${folder}:$PATH"`, first, 'echo "=== "', second, 'echo ended']);
  expect(stdout).toMatch(/lock the data directory.*\n=== \n(.*\n)*.*lock the data directory.*\nended\n$/);
});
