import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { afterEach, beforeEach, expect, onTestFinished, test } from 'vitest';
import { SinkTestDriver } from '../../testing/sink-driver.js';
import { SourceTestDriver } from '../../testing/source-driver.js';
import { fileSink } from './sink.js';
import { fileSource } from './source.js';

let directory: string;
beforeEach(() => {
  directory = fs.mkdtempSync(join(tmpdir(), 'millrace-files-'));
});
afterEach(() => fs.rmSync(directory, { recursive: true }));

const at = (name: string) => join(directory, name);
const append = (text: string, name = 'app.log') => fs.appendFileSync(at(name), text);
const read = async (source: SourceTestDriver, count: number) => (await source.read(count)).map(({ value }) => value);

function follow(pattern = 'app.log', settings = {}): SourceTestDriver {
  const source = new SourceTestDriver(fileSource, { file: at(pattern), topic: 'logs', 'poll.interval.ms': '1', ...settings });
  onTestFinished(() => source.stop());
  return source;
}

/** Follows a file that has these lines, and commits them. */
async function followAfter(...lines: string[]): Promise<SourceTestDriver> {
  const source = follow();
  append(`${lines.join('\n')}\n`);
  expect(await read(source, lines.length)).toEqual(lines);
  source.commit();
  return source;
}

/** Rotates as logrotate does: `.1` is the newest. */
function rotate(style: 'rename' | 'copytruncate', name: string): void {
  const path = at(name);
  let count = 0;
  while (fs.existsSync(`${path}.${count + 1}`)) count++;
  for (; count > 0; count--) fs.renameSync(`${path}.${count}`, `${path}.${count + 1}`);
  (style === 'rename' ? fs.renameSync : fs.copyFileSync)(path, `${path}.1`);
  fs.writeFileSync(path, '');
}

test('every line is read once and in order, however writes, rotations, commits and crashes interleave', async () => {
  const steps = fc.array(fc.constantFrom('write', 'write', 'rename', 'copytruncate', 'read', 'commit', 'crash'), {
    minLength: 20,
    maxLength: 30,
  });
  let runCount = 0;
  const property = fc.property(steps, fc.constantFrom('', '*'), async (chosen, suffix) => {
    const name = `run${runCount++}.log`;
    const source = follow(name + suffix);
    const written: string[] = [];
    const seen: unknown[] = [];
    let committedCount = 0;
    const actions = {
      write() {
        written.push(`line ${written.length}`);
        append(`${written.at(-1)}\n`, name);
      },
      rename: () => rotate('rename', name),
      copytruncate: () => rotate('copytruncate', name),
      read: async () => seen.length < written.length && seen.push(...(await read(source, 1))),
      commit() {
        source.commit();
        committedCount = seen.length;
      },
      async crash() {
        await source.stop();
        seen.length = committedCount;
      },
    };
    for (const step of ['write', ...chosen, 'write'] as const) await actions[step]();
    expect([...seen, ...(await read(source, written.length - seen.length))]).toEqual(written);
    await source.stop();
  });
  await fc.assert(property, { numRuns: 30 });
});

test('a copy is not read while its original still has the lines, even if it ends before the position', async () => {
  const source = await followAfter('a', 'b');
  fs.copyFileSync(at('app.log'), at('app.log.1'));
  append('c\n');
  expect(await read(source, 1)).toEqual(['c']);
  source.commit();
  await source.stop();
  append('d\n');
  expect(await read(source, 1)).toEqual(['d']);
  fs.writeFileSync(at('app.log'), 'e\n');
  expect(await read(source, 1)).toEqual(['e']);
});

test('a file that is truncated and refilled beyond the position under the same header is read again, with a warning', async () => {
  const source = await followAfter('header', 'old');
  fs.writeFileSync(at('app.log'), 'header\nnew\nnewer\n');
  expect(await read(source, 3)).toEqual(['header', 'new', 'newer']);
  expect(source.observed.log).toEqual([expect.stringContaining('after its byte 11')]);
});

test('after a truncation that was seen, a file may repeat its earlier lines', async () => {
  const source = await followAfter('started');
  fs.writeFileSync(at('app.log'), '');
  const reading = read(source, 1);
  await expect.poll(() => source.observed.log, { timeout: 20_000 }).toHaveLength(1);
  append('started\nagain\n');
  expect(await reading).toEqual(['started', 'again']);
});

test('a file that was renamed to any name while the task was down is finished first', async () => {
  const source = await followAfter('a');
  await source.stop();
  append('b\n');
  fs.renameSync(at('app.log'), at('previous'));
  append('c\n');
  expect(await source.read(2)).toMatchObject(['b', 'c'].map((value) => ({ key: at('app.log'), value })));
});

test('lines that a writer adds to a deleted file are still read', async () => {
  const source = await followAfter('a');
  const writer = fs.openSync(at('app.log'), 'a');
  fs.rmSync(at('app.log'));
  append('b\n');
  expect(await read(source, 1)).toEqual(['b']);
  fs.writeSync(writer, 'late\n');
  fs.closeSync(writer);
  expect(await read(source, 1)).toEqual(['late']);
});

test('a partial line waits for its newline, unless its file has been rotated and is quiet', async () => {
  const source = follow();
  append('whole\r\n\npar');
  expect(await read(source, 1)).toEqual(['whole', '']);
  append('tial\nlast');
  expect(await read(source, 1)).toEqual(['partial']);
  rotate('rename', 'app.log');
  fs.utimesSync(at('app.log.1'), 0, 0);
  expect(await read(source, 1)).toEqual(['last']);
});

test('an overlong line is split between characters, and nothing of it is lost', async () => {
  append(`${'€'.repeat(12)}\n${'x'.repeat(16)}\n`);
  const records = await follow('app.log', { 'max.line.bytes': '16' }).read(4);
  expect(records.map(({ value }) => value)).toEqual(['€€€€€', '€€€€€', '€€', 'x'.repeat(16)]);
  expect(records.map(({ headers }) => headers?.[0]?.key)).toEqual(['line.continues', 'line.continues', undefined, undefined]);
});

test('patterns find files with equal contents at any depth, and leave out compressed ones', async () => {
  fs.mkdirSync(at('x/y'), { recursive: true });
  for (const name of ['a.log', 'a.log.2.gz', 'a.txt', 'b.log', 'x/y/c.log']) append('started\n', name);
  expect((await follow('**/*.log*').read(3)).map(({ key }) => key)).toEqual(['a.log', 'b.log', 'x/y/c.log'].map(at));
  await expect(follow('**/*.log', { 'max.files': '2' }).read(3)).rejects.toThrow('more than 2 files');
});

test('the sink ends a torn line, and continues in a new file after rotation', async () => {
  append('tor');
  const sink = new SinkTestDriver(fileSink, { file: at('app.log') });
  await sink.write([{ value: 'torn' }, { value: { a: 1n } }]);
  rotate('rename', 'app.log');
  await sink.write([{ value: Buffer.from('bytes') }]);
  expect(['app.log.1', 'app.log'].map((name) => fs.readFileSync(at(name), 'utf8'))).toEqual(['tor\ntorn\n{"a":1}\n', 'bytes\n']);
});
