import { readFileSync, readlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { freePort, installCommandWrapper, root } from '../../support/cli/command-wrapper.js';
import { blocksOf, runInShell } from '../../support/cli/readme.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll, startNode } from '../../support/node-process.mjs';
import { smallInternalTopics } from '../../support/transactions.js';

// Runs README.md and docs/getting-started.md. The slow examples are in readme.long.test.ts, and the dashboard is in example-page.test.ts.

removeDirectoriesAfterwards();
afterAll(killAll);

const guide = 'docs/getting-started.md';

test('every command of the first five minutes works as described', { timeout: 150_000 }, async () => {
  const directory = await newDirectory();
  const port = await freePort();
  // Install the wrapper at the path that the guide uses.
  installCommandWrapper(join(directory, 'node_modules', '.bin'), port);
  const [setUp = '', ...blocks] = blocksOf('The first five minutes', guide);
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

test("the README's service answers its request, and the program exits", async () => {
  const directory = await newDirectory();
  const node = await startNode(join(directory, 'data'), ['--shards', '1', ...smallInternalTopics]);
  const [program = ''] = blocksOf('Latency-sensitive services', 'README.md', 'js');
  writeFileSync(join(directory, 'quotes.mjs'), program.replaceAll('127.0.0.1:9080', node.gateway));
  expect(await runInShell(directory, ['node quotes.mjs'])).toEqual({ code: 0, stdout: '{ cents: 750 }\n', stderr: '' });
});

test("the README's figures are those of the saved results that they link to", () => {
  const readme = readFileSync(join(root, 'README.md'), 'utf8');
  // The first row of a case is that of the machine which the README names.
  const rows = readFileSync(join(root, 'docs/BENCHMARKS.md'), 'utf8').split('\n');
  const cases = new Map([...readme.matchAll(/^\[(.+)\]: \S+ "(.+)"$/gm)].map(([, label, name]) => [label, name]));
  const links = [...readme.matchAll(/\[([^\]]+)\]\[([\w-]+)\]/g)];
  expect(new Set(links.map(([, , label]) => label))).toEqual(new Set(cases.keys()));
  expect(cases.size).toBeGreaterThanOrEqual(4);
  const numbersIn = (text = '') => [...(text.match(/\b\d+(\.\d+)?\b/g) ?? [])];
  for (const [link, text, label] of links) {
    const row = rows.find((each) => each.endsWith(`\`${cases.get(label)}\` |`));
    expect(numbersIn(row), link).toEqual(expect.arrayContaining(numbersIn(text)));
  }
});
