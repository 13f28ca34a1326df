import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { connect } from '@millrace/client';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { root } from '../../support/cli/command-wrapper.js';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll } from '../../support/node-process.mjs';
import { type ExampleFolder, examples, prepareExamples, shipped } from './example-folder.js';

// Runs the programs in examples/ as a reader would, in the order of its README. Those that use groups, queues and transactions
// are in delivery.long.test.ts.

removeDirectoriesAfterwards();
afterAll(killAll);

let folder: ExampleFolder;

beforeAll(async () => {
  folder = await prepareExamples();
});

/** Runs a command that must succeed, and returns its output. */
async function run(command: string, ...args: readonly string[]): Promise<string> {
  const { status, output } = await folder.start(command, ...args).ended;
  expect(status, output).toBe(0);
  return output;
}

const example = (...args: readonly string[]) => run(process.execPath, ...args);

test('the examples README lists every example', () => {
  const readme = readFileSync(join(examples, 'README.md'), 'utf8');
  const files = shipped().filter((name) => !/^(README\.md|package\.json)$/.test(name));
  expect(files.length).toBeGreaterThan(5);
  for (const name of files) expect(readme, name).toContain(name);
});

test('the excerpts of the market example in docs/live-data.md are its real lines', () => {
  const [, section = ''] = readFileSync(join(root, 'docs/live-data.md'), 'utf8').split('## A complete page\n');
  const lines = [...section.matchAll(/```\w+\n([\s\S]*?)```/g)].flatMap(([, code = '']) => code.split('\n'));
  const source = ['backend.mjs', 'page.tsx'].map((name) => readFileSync(join(examples, 'market', name), 'utf8')).join('');
  expect(lines.length).toBeGreaterThan(10);
  expect(lines.filter((line) => !line.includes('// …') && !source.includes(line))).toEqual([]);
});

test('the produce, consume and replay examples work together', async () => {
  expect(await example('produce.mjs', '9')).toMatch(
    /^10 orders acknowledged; the last is at offset \d+ of partition [01] \(fsync\)\n$/,
  );

  const consuming = folder.start(process.execPath, 'consume.mjs');
  await consuming.waitForOutput(/customer 0: \{ number: 0, sum: 0 \}/);
  await example('produce.mjs', '0');
  await consuming.waitForOutput(/(customer 0: \{ number: 0, sum: 0 \}\s[\s\S]*){2}/);
  consuming.child.kill('SIGINT');
  const { status, output } = await consuming.ended;
  expect(status).toBe(0);
  expect(output.split('\n').length - 1).toBe(11);
  expect(output).toMatch(/^[01]\/\d+ customer \d: \{ number: \d, sum: \d+ \}\n/);

  const replayed = (await example('replay.mjs', '15')).trim().split('\n');
  expect(replayed.length).toBe(11);
  expect(replayed[0]).toMatch(/^20\d\d-.*Z customer \d \{"number":\d,"sum":\d+\}$/);
  expect(await example('replay.mjs', new Date(Date.now() + 60_000).toISOString())).toBe('');
});

test('the resume example counts each order once across Ctrl-C and kill -9', async () => {
  const stored = () => JSON.parse(readFileSync(join(folder.path, 'sum.json'), 'utf8')) as { sum: number };
  const runUntil = async (signal: NodeJS.Signals, sum: number) => {
    const { child, ended, waitForOutput } = folder.start(process.execPath, 'resume.mjs');
    await waitForOutput(new RegExp(`^${sum}$`, 'm'));
    child.kill(signal);
    await ended;
    expect(stored().sum).toBe(sum);
  };
  const client = await connect(folder.gateway);
  const producer = client.producer();
  const order = (sum: number) => producer.send({ topic: 'shop-orders', value: JSON.stringify({ number: 1, sum }) });
  await order(1);
  await runUntil('SIGKILL', 451);
  await order(1000);
  await runUntil('SIGINT', 1451);
  await order(10_000);
  await runUntil('SIGINT', 11_451);
  await client.close();
});

test('the REST example creates, writes, reads and deletes a topic', async () => {
  const lines = (await run('sh', 'rest.sh')).trim().split('\n');
  expect(lines.length).toBe(9);
  const [created, stored, file, all, second, first, ready, described, deleted] = lines;
  expect(JSON.parse(created ?? '')).toMatchObject({ name: 'visits' });
  expect(JSON.parse(stored ?? '')).toMatchObject({ results: [{ offset: 0 }, { offset: 1, durability: 'fsync' }] });
  expect(JSON.parse(file ?? '')).toMatchObject({ results: [{ partition: 1, offset: 0 }] });
  const keys = (body = '') => (JSON.parse(body) as { records: { key: { text: string } }[] }).records.map(({ key }) => key.text);
  expect([keys(all), keys(second), keys(first)]).toEqual([['ann', 'ben'], ['ben'], ['ann']]);
  expect(ready).toBe('ready');
  expect(described).toContain('3600000');
  expect(deleted).toBeDefined();
});
