import { once } from 'node:events';
import { cpSync, existsSync, readdirSync, readFileSync, statSync, truncateSync, writeFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { crc32c } from '@millrace/protocol/records/crc32c';
import { layout } from '@millrace/protocol/records/header';
import { encodeMarker } from '@millrace/protocol/records/marker';
import { expect, test } from 'vitest';
import { runInProcess } from '../../support/cli/in-process.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { millrace, numbered, parseAcks, parseDump, startMillrace } from '../../support/log-command.js';
import { openDirectory, opened } from '../../support/store.js';

removeDirectoriesAfterwards();

const appendCommand = (data: string, ...options: string[]) => ['log', 'append', '--data', data, '--topic', 'lines', ...options];

/** Appends lines in this process. Tests of the pipes, the exit or empty input start a real one with `millrace`. */
function append(data: string, input: string, ...options: string[]) {
  return runInProcess(appendCommand(data, ...options), input);
}

async function dump(path: string, ...options: string[]) {
  const result = await runInProcess(['log', 'dump', path, '--json', ...options]);
  expect(result.status, result.stderr).toBe(0);
  return parseDump(result.stdout);
}

/** The record values in input order, read from all partitions round-robin. */
async function valuesOf(path: string, partitions: number, batch: number): Promise<unknown[]> {
  const perPartition = new Map<number, unknown[][]>();
  for (const { partition, records = [] } of await dump(path, '--records')) {
    const batches = perPartition.get(partition) ?? [];
    perPartition.set(partition, batches);
    batches.push(records.map(({ value }) => value));
  }
  const values: unknown[] = [];
  for (let round = 0; values.length < 1_000_000; round++) {
    const next = perPartition.get(round % partitions)?.shift();
    if (next === undefined) return values;
    expect(next.length).toBeLessThanOrEqual(batch);
    values.push(...next);
  }
  return values;
}

test.each(['uring', 'fallback'])('appended lines are acknowledged, dumped and verified unchanged with %s I/O', async (io) => {
  const data = await newDirectory();
  const { status, stdout, stderr } = millrace(
    appendCommand(data, '--partitions', '3', '--batch', '10', '--io', io),
    `${numbered(95)}\nlast`,
  );
  expect({ status, stderr }).toEqual({ status: 0, stderr: '' });
  const acks = parseAcks(stdout);
  expect(acks.length).toBe(10);
  expect(acks.reduce((sum, { base, last }) => sum + last - base + 1, 0)).toBe(97);
  const batches = await dump(data);
  const key = ({ partition, base, last, crc }: (typeof acks)[number]) => `${partition} ${base} ${last} ${crc}`;
  expect(batches.map(key).sort()).toEqual(acks.map(key).sort());
  expect(batches.every(({ topic, epoch }) => topic === 'lines' && epoch === 1)).toBe(true);
  const expected = [...Array.from({ length: 95 }, (_, index) => `line ${index}`), '', 'last'];
  expect(await valuesOf(data, 3, 10)).toEqual(expected);
  expect(await runInProcess(['log', 'verify', data, '--io', io])).toEqual({
    status: 0,
    stdout: `${data}: clean, 10 batches\n`,
    stderr: '',
  });
});

test('the dump shows transaction markers', async () => {
  const data = await newDirectory();
  // This batch has the size of the marker that replaces it.
  await append(data, 'ten bytes.');
  const segment = join(data, (await dump(data))[0]?.file ?? '');
  const marker = Buffer.from(encodeMarker({ producerId: 7, producerEpoch: 2, coordinatorEpoch: 5, isCommit: false }, 1, crc32c));
  marker.writeInt32BE(1, layout.leaderEpoch);
  writeFileSync(segment, marker);
  expect(await dump(segment)).toMatchObject([
    { base: 0, marker: { type: 'abort', producerId: 7, producerEpoch: 2, coordinatorEpoch: 5 } },
  ]);
  expect((await runInProcess(['log', 'dump', segment])).stdout).toContain(
    '78  abort marker: producer 7, epoch 2, coordinator epoch 5\n',
  );
});

test('empty input creates the topic and exits', async () => {
  const data = await newDirectory();
  expect(millrace(appendCommand(data, '--partitions', '2'))).toEqual({ status: 0, stdout: '', stderr: '' });
  expect((await runInProcess(['log', 'verify', data])).status).toBe(0);
  expect((await append(data, 'one\n')).stdout).toMatch(/^ack lines 0 0 0 /);
});

test('reopening raises the epoch and works with other shard counts, a moved journal and more partitions', async () => {
  const data = await newDirectory();
  const elsewhere = await newDirectory();
  const runs = [
    ['--shards', '3', '--partitions', '2'],
    ['--shards', '1', '--io', 'fallback'],
    ['--shards', '2', '--journal-dir', relative(process.cwd(), join(elsewhere, 'journals'))],
    ['--shards', '2', '--partitions', '5', '--journal', '1MiB'],
  ];
  for (const [index, options] of runs.entries()) {
    const { status, stderr } = await append(data, numbered(40, index * 40), '--batch', '10', ...options);
    expect({ status, stderr }, options.join(' ')).toEqual({ status: 0, stderr: '' });
    if (options.includes('--journal-dir')) expect(readdirSync(join(elsewhere, 'journals')).length).toBe(2);
    expect((await runInProcess(['log', 'verify', data])).status).toBe(0);
  }
  const batches = await dump(data);
  const first = batches.filter(({ partition }) => partition === 0);
  expect(first.map(({ epoch }) => epoch)).toEqual([1, 1, 2, 2, 3, 3, 4]);
  expect(first.map(({ base }) => base)).toEqual([0, 10, 20, 30, 40, 50, 60]);
  expect(batches.reduce((sum, { base, last }) => sum + last - base + 1, 0)).toBe(160);
});

test('the dump contains every acknowledged batch after durability changes in both directions', async () => {
  const data = await newDirectory();
  let count = 0;
  for (const durability of ['buffered', 'fsync', 'buffered', 'buffered']) {
    const { status, stdout, stderr } = await append(
      data,
      numbered(30),
      '--batch',
      '3',
      '--durability',
      durability,
      '--partitions',
      '2',
    );
    expect({ status, stderr }).toEqual({ status: 0, stderr: '' });
    count += parseAcks(stdout).length;
  }
  expect((await dump(data)).length).toBe(count);
});

test('a new partition uses all the settings of its topic', async () => {
  const data = await newDirectory();
  const directory = openDirectory(data);
  const topic = opened(directory.ensureTopic('small', 1, { segmentSizeMax: 4096 }));
  directory.close();
  const command = ['log', 'append', '--data', data, '--topic', 'small', '--batch', '20'];
  const { status, stderr } = await runInProcess(command, numbered(2000));
  expect({ status, stderr }).toEqual({ status: 0, stderr: '' });
  const segments = readdirSync(join(data, 'topics', `${topic.id}-0`)).filter((name) => name.endsWith('.log'));
  expect(segments.length).toBeGreaterThan(2);
});

test('a batch too large for the ring is stored in order with its neighbours', async () => {
  const data = await newDirectory();
  const long = 'x'.repeat(100_000);
  const { status, stderr } = await append(data, `before\n${long}\nafter\n${long}y\nend\n`, '--journal', '1MiB', '--batch', '1');
  expect({ status, stderr }).toEqual({ status: 0, stderr: '' });
  expect(await valuesOf(data, 1, 1)).toEqual(['before', long, 'after', `${long}y`, 'end']);
});

test('a line too long for any batch fails with a clear error, and earlier lines are stored', async () => {
  const data = await newDirectory();
  const { status, stdout, stderr } = millrace(
    appendCommand(data, '--journal', '1MiB', '--batch', '1'),
    `good\n${'x'.repeat(200_000)}\n`,
  );
  expect(status).toBe(1);
  expect(stderr).toContain('a line exceeds the batch limit');
  expect(parseAcks(stdout).length).toBe(1);
  // This includes lines that were still waiting to fill a batch.
  const other = await newDirectory();
  expect((await append(other, `good\nbetter\n${'x'.repeat(200_000)}\n`, '--journal', '1MiB')).status).toBe(1);
  expect(await valuesOf(other, 1, 2)).toEqual(['good', 'better']);
});

test('binary values are preserved and dumped as base64', async () => {
  const data = await newDirectory();
  const child = startMillrace(['log', 'append', '--data', data]);
  child.stdin.end(Buffer.from([0xff, 0x00, 0x0a]));
  await once(child, 'close');
  expect((await dump(data, '--records'))[0]?.records?.[0]?.value).toEqual({ base64: '/wA=' });
});

test('other commands exit with 10 while a process owns the directory', async () => {
  const data = await newDirectory();
  const owner = startMillrace(['log', 'append', '--data', data, '--batch', '1']);
  owner.stdin.write('one\n');
  await once(owner.stdout, 'data');
  for (const args of [
    ['append', '--data', data],
    ['verify', data],
    ['dump', data],
  ]) {
    const { status, stderr } = await runInProcess(['log', ...args], 'x\n');
    expect({ args, status }).toEqual({ args, status: 10 });
    expect(stderr).toContain('the data directory is in use by another process');
  }
  owner.stdin.end();
  const [code] = await once(owner, 'close');
  expect(code).toBe(0);
  expect((await dump(data)).length).toBe(1);
});

test('Ctrl-C appends the lines already read and exits with 130', async () => {
  const data = await newDirectory();
  const child = startMillrace(['log', 'append', '--data', data, '--batch', '2']);
  let stdout = '';
  let stderr = '';
  child.stdout.setEncoding('utf8').on('data', (text: string) => {
    stdout += text;
  });
  child.stderr.setEncoding('utf8').on('data', (text: string) => {
    stderr += text;
  });
  child.stdin.write('one\ntwo\nthree\nhalf a li');
  await once(child.stdout, 'data');
  child.kill('SIGINT');
  const [code] = await once(child, 'close');
  expect(code).toBe(130);
  expect(stderr).toBe('millrace: stopped by Ctrl-C; 3 lines acknowledged\n');
  expect(parseAcks(stdout).map(({ base, last }) => [base, last])).toEqual([
    [0, 1],
    [2, 2],
  ]);
  expect((await runInProcess(['log', 'verify', data])).status).toBe(0);
});

test('Ctrl-C stops a dump between batches and reports how many were printed', async () => {
  const data = await newDirectory();
  await append(data, numbered(6000), '--batch', '1');
  const child = startMillrace(['log', 'dump', data, '--json']);
  let stderr = '';
  child.stderr.setEncoding('utf8').on('data', (text: string) => {
    stderr += text;
  });
  // The output is far larger than a pipe's buffer, so the dump blocks partway through.
  await once(child.stdout, 'readable');
  child.kill('SIGINT');
  let stdout = '';
  child.stdout.setEncoding('utf8').on('data', (text: string) => {
    stdout += text;
  });
  const [code] = await once(child, 'close');
  expect(code).toBe(130);
  const count = stdout.split('\n').length - 1;
  expect(count).toBeLessThan(6000);
  expect(stderr).toBe(`millrace: stopped by Ctrl-C; ${count} batches printed\n`);
  for (const line of stdout.trim().split('\n')) expect(JSON.parse(line)).toMatchObject({ topic: 'lines' });
});

test('all lines are appended even if the reader of the acks exits early', async () => {
  const data = await newDirectory();
  const child = startMillrace(['log', 'append', '--data', data, '--batch', '100']);
  child.stdin.on('error', () => undefined);
  child.stdin.end(numbered(300_000));
  let stderr = '';
  child.stderr.setEncoding('utf8').on('data', (text: string) => {
    stderr += text;
  });
  await once(child.stdout, 'data');
  child.stdout.destroy();
  const [code] = await once(child, 'close');
  expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
  expect((await dump(data)).at(-1)).toMatchObject({ last: 299_999 });
});

test('dumping one segment shows only its batches, and the table has one line per batch', async () => {
  const data = await newDirectory();
  await append(data, numbered(40), '--batch', '10', '--partitions', '2');
  const [first] = await dump(data);
  const file = join(data, first?.file ?? '');
  expect(existsSync(file)).toBe(true);
  expect(await dump(file)).toEqual((await dump(data)).filter(({ partition }) => partition === 0));
  const table = await runInProcess(['log', 'dump', data]);
  expect(table.stdout.split('\n').length).toBe(4 + 2);
});

/** The contents of all files below a directory, by path. */
function contentsOf(directory: string): Map<string, string> {
  const files = readdirSync(directory, { recursive: true, encoding: 'utf8' }).map((name) => join(directory, name));
  const plain = files.filter((path) => statSync(path).isFile());
  return new Map(plain.map((path) => [path, readFileSync(path, 'latin1')]));
}

test('verify and dump modify nothing, even when a journal needs replay', async () => {
  const data = await newDirectory();
  const child = startMillrace(['log', 'append', '--data', data, '--batch', '1']);
  child.stdin.write(numbered(100));
  await once(child.stdout, 'data');
  child.kill('SIGKILL');
  await once(child, 'close');
  const before = contentsOf(data);
  expect([0, 3]).toContain((await runInProcess(['log', 'verify', data])).status);
  const batches = await dump(data);
  expect(contentsOf(data)).toEqual(before);
  millrace(appendCommand(data, '--batch', '1'));
  expect(await dump(data)).toEqual(batches);
});

async function copyOf(data: string): Promise<string> {
  const copy = join(await newDirectory(), 'copy');
  cpSync(data, copy, { recursive: true });
  return copy;
}

test('verify exits with 3 for a torn tail, and recovery truncates it', async () => {
  const data = await newDirectory();
  await append(data, numbered(100), '--batch', '10');
  const copy = await copyOf(data);
  const file = join(copy, (await dump(copy))[0]?.file ?? '');
  const size = statSync(file).size;
  writeFileSync(file, 'garbage behind the end', { flag: 'a' });
  const verified = millrace(['log', 'verify', copy]);
  expect(verified.status).toBe(3);
  expect(verified.stdout).toContain(`torn-tail: lines 0: segment 0: 22 bytes from position ${size} would be truncated`);
  const json = JSON.parse((await runInProcess(['log', 'verify', copy, '--json'])).stdout);
  expect(json).toMatchObject({
    outcome: 'torn-tail',
    batches: 10,
    findings: [{ kind: 'torn-tail', topic: 'lines', partition: 0 }],
  });
  expect(millrace(appendCommand(copy)).status).toBe(0);
  expect((await runInProcess(['log', 'verify', copy])).status).toBe(0);
  expect(await dump(copy)).toEqual(await dump(data));
});

test('verify exits with 4 for a flipped bit below the recovery point, names the batch and truncates nothing', async () => {
  const data = await newDirectory();
  await append(data, numbered(100), '--batch', '10');
  const copy = await copyOf(data);
  const batch = (await dump(copy))[4];
  const file = join(copy, batch?.file ?? '');
  const bytes = readFileSync(file);
  const at = (batch?.position ?? 0) + 70;
  bytes.writeUInt8(bytes.readUInt8(at) ^ 1, at);
  writeFileSync(file, bytes);
  const { status, stdout } = await runInProcess(['log', 'verify', copy]);
  expect(status).toBe(4);
  expect(stdout).toContain(
    `corrupt-batch: lines 0: segment 0: the batch with offset 40 at position ${batch?.position} is damaged`,
  );
  expect(readFileSync(file)).toEqual(bytes);
});

test('a segment truncated below the recovery point makes verify exit with 4 and append with 11', async () => {
  const data = await newDirectory();
  await append(data, numbered(100), '--batch', '10');
  const batches = await dump(data);
  const file = join(data, batches[0]?.file ?? '');
  truncateSync(file, batches[5]?.position ?? 0);
  expect((await runInProcess(['log', 'verify', data])).status).toBe(4);
  const { status, stderr } = await append(data, 'more\n');
  expect(status).toBe(11);
  expect(stderr).toContain(data);
});

test.each([
  [['append', '--topic', 'a b'], 'must be 1 to 249 letters'],
  [['append', '--durability', 'all'], '--durability must be one of fsync, buffered'],
  [['append', '--journal', '1KiB'], '--journal must be between 1048576 and'],
  [['append', '--partitions', '0'], '--partitions must be between 1 and 100000, not 0'],
  [['dump'], 'missing argument DIR/FILE'],
  [['verify'], 'missing argument DIR'],
])('log %j fails with a usage error', async (args, message) => {
  const { status, stdout, stderr } = await runInProcess(['log', ...args]);
  expect({ status, stdout }).toEqual({ status: 2, stdout: '' });
  expect(stderr).toContain(message);
});

test('a missing directory fails with its path in the error', async () => {
  const missing = join(await newDirectory(), 'missing');
  for (const subcommand of ['verify', 'dump']) {
    const { status, stderr } = await runInProcess(['log', subcommand, missing]);
    expect(status).toBe(1);
    expect(stderr).toContain(missing);
  }
});

test('a directory that no node has initialized is an error, not a clean log', async () => {
  const [empty, foreign, killedEarly] = [await newDirectory(), await newDirectory(), await newDirectory()];
  writeFileSync(join(foreign, 'notes.txt'), 'unrelated file');
  writeFileSync(join(killedEarly, 'lock'), '');
  for (const subcommand of ['verify', 'dump']) {
    for (const data of [empty, foreign]) {
      const { status, stdout, stderr } = await runInProcess(['log', subcommand, data]);
      expect({ status, stdout }).toEqual({ status: 1, stdout: '' });
      expect(stderr).toContain(`${data} is not a data directory`);
    }
    expect((await runInProcess(['log', subcommand, killedEarly])).status).toBe(0);
  }
});

test('unread acks cause no warning', async () => {
  const data = await newDirectory();
  const child = startMillrace(['log', 'append', '--data', data, '--batch', '1', '--journal', '1MiB']);
  let stderr = '';
  child.stderr.setEncoding('utf8').on('data', (text: string) => {
    stderr += text;
  });
  // The input is far larger than the pipes' buffers, so most acks have been written by the time it is all consumed.
  await new Promise<void>((resolve) => child.stdin.end(`${'x'.repeat(39)}\n`.repeat(30_000), resolve));
  child.stdout.resume();
  const [code] = await once(child, 'close');
  expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
});
