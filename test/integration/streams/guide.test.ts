import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { promisify } from 'node:util';
import { transform } from 'esbuild';
import { expect, test } from 'vitest';

const guide = readFileSync(new URL('../../../docs/streams/guide.md', import.meta.url), 'utf8');
const programs = [...guide.matchAll(/^## (.*)\n\n```ts\n([\s\S]*?)^```/gm)].map(([, title = '', code = '']) => ({ title, code }));
const library = new URL('../../../packages/streams/lib/index.js', import.meta.url).href;

test('every program in the guide is found, and word count has at most fifteen lines', () => {
  expect(programs).toHaveLength(guide.split('```ts').length - 1);
  expect(programs[0]?.code.trimEnd().split('\n').length).toBeLessThanOrEqual(15);
});

test.each(programs)('the program under $title prints what its comments say', async ({ code }) => {
  const script = await transform(code.replace('@millrace/streams', library), { loader: 'ts' });
  const env = { ...process.env, FORCE_COLOR: '0' };
  const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '-e', script.code], { env });
  expect(stdout.trimEnd().split('\n')).toEqual([...code.matchAll(/^console\.log.* \/\/ (.*)$/gm)].map(([, line]) => line));
});
