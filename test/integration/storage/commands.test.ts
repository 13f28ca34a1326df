import { once } from 'node:events';
import { cpSync, existsSync, readdirSync, readFileSync, statSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { crc32c } from '@millrace/protocol/records/crc32c';
import { layout } from '@millrace/protocol/records/header';
import { encodeMarker } from '@millrace/protocol/records/marker';
import { afterEach, beforeAll, expect, test } from 'vitest';
import { numberedBatches, writeBatches, writeThroughNode } from '../../support/batch-writer.mjs';
import { runInProcess } from '../../support/cli/in-process.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { millrace, parseDump, startMillrace } from '../../support/log-command.js';
import { killAll, startFailingNode, startNode } from '../../support/node-process.mjs';

removeDirectoriesAfterwards();
afterEach(killAll);

/** A stopped node's directory with ten batches of ten records. Tests change only copies of it. */
let tenBatches: string;

beforeAll(async () => {
  tenBatches = await newDirectory();
  await writeThroughNode(tenBatches, numberedBatches(100, 10));
});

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

test.each(['uring', 'fallback'])('produced batches are acknowledged, dumped and verified unchanged with %s I/O', async (io) => {
  const data = await newDirectory();
  const lines = [...numberedBatches(90, 10), ['', 'last']];
  const acks = await writeThroughNode(data, lines, { partitions: 3, nodeOptions: ['--io', io] });
  expect(acks.length).toBe(10);
  expect(acks.reduce((sum, { base, last }) => sum + last - base + 1, 0)).toBe(92);
  const batches = await dump(data);
  const key = ({ partition, base, last, crc }: (typeof acks)[number]) => `${partition} ${base} ${last} ${crc}`;
  expect(batches.map(key).sort()).toEqual(acks.map(key).sort());
  expect(batches.every(({ topic, epoch }) => topic === 'lines' && epoch === 0)).toBe(true);
  expect(await valuesOf(data, 3, 10)).toEqual(lines.flat());
  expect(await runInProcess(['log', 'verify', data, '--io', io])).toEqual({
    status: 0,
    stdout: `${data}: clean, 10 batches\n`,
    stderr: '',
  });
});

test('the dump shows transaction markers', async () => {
  const data = await newDirectory();
  // This batch has the size of the marker that replaces it.
  await writeThroughNode(data, [['ten bytes.']]);
  const segment = join(data, (await dump(data))[0]?.file ?? '');
  const marker = Buffer.from(encodeMarker({ producerId: 7, producerEpoch: 2, coordinatorEpoch: 5, isCommit: false }, 1, crc32c));
  marker.writeInt32BE(0, layout.leaderEpoch);
  writeFileSync(segment, marker);
  expect(await dump(segment)).toMatchObject([
    { base: 0, marker: { type: 'abort', producerId: 7, producerEpoch: 2, coordinatorEpoch: 5 } },
  ]);
  expect((await runInProcess(['log', 'dump', segment])).stdout).toContain(
    '78  abort marker: producer 7, epoch 2, coordinator epoch 5\n',
  );
});

test('a restart raises the epoch, and works with other shard counts, I/O backends, durabilities and more partitions', async () => {
  const data = await newDirectory();
  const runs = [
    { nodeOptions: ['--shards', '3'], partitions: 2, configs: { durability: 'buffered' } },
    { nodeOptions: ['--shards', '1', '--io', 'fallback'], partitions: 2, configs: { durability: 'fsync' } },
    { nodeOptions: ['--shards', '2'], partitions: 2, configs: { durability: 'buffered' } },
    { nodeOptions: ['--shards', '2'], partitions: 5 },
  ];
  for (const options of runs) {
    await writeThroughNode(data, numberedBatches(40, 10), options);
    expect((await runInProcess(['log', 'verify', data])).status).toBe(0);
  }
  const batches = await dump(data);
  const first = batches.filter(({ partition }) => partition === 0);
  expect(first.map(({ epoch }) => epoch)).toEqual([0, 0, 1, 1, 2, 2, 3]);
  expect(first.map(({ base }) => base)).toEqual([0, 10, 20, 30, 40, 50, 60]);
  expect(batches.reduce((sum, { base, last }) => sum + last - base + 1, 0)).toBe(160);
});

test('a new partition uses all the settings of its topic', async () => {
  const data = await newDirectory();
  await writeThroughNode(data, numberedBatches(2000, 20), { configs: { 'segment.bytes': '4096' } });
  expect(new Set((await dump(data)).map(({ file }) => file)).size).toBeGreaterThan(2);
});

test('binary values are preserved and dumped as base64', async () => {
  const data = await newDirectory();
  await writeThroughNode(data, [[Uint8Array.of(0xff, 0x00)]]);
  expect((await dump(data, '--records'))[0]?.records?.[0]?.value).toEqual({ base64: '/wA=' });
});

test('other commands exit with 10 while a node owns the directory', async () => {
  const data = await newDirectory();
  const owner = await startNode(data);
  await writeBatches(owner, [['one']]);
  for (const subcommand of ['verify', 'dump']) {
    const { status, stderr } = await runInProcess(['log', subcommand, data]);
    expect({ subcommand, status }).toEqual({ subcommand, status: 10 });
    expect(stderr).toContain('the data directory is in use by another process');
  }
  expect(await startFailingNode(data)).toMatchObject({ code: 10 });
  expect(await owner.kill('SIGTERM')).toBe(0);
  expect((await dump(data)).length).toBe(1);
});

test('Ctrl-C stops a dump between batches and reports how many were printed', async () => {
  const data = await newDirectory();
  await writeThroughNode(data, numberedBatches(6000, 1));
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

test('dumping one segment shows only its batches, and the table has one line per batch', async () => {
  const data = await newDirectory();
  await writeThroughNode(data, numberedBatches(40, 10), { partitions: 2 });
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
  await writeThroughNode(data, numberedBatches(100, 1), { signal: 'SIGKILL' });
  const before = contentsOf(data);
  expect([0, 3]).toContain((await runInProcess(['log', 'verify', data])).status);
  const batches = await dump(data);
  expect(contentsOf(data)).toEqual(before);
  expect(batches).toHaveLength(100);
  await writeThroughNode(data, []);
  expect(await dump(data)).toEqual(batches);
});

async function copyOf(data: string): Promise<string> {
  const copy = join(await newDirectory(), 'copy');
  cpSync(data, copy, { recursive: true });
  return copy;
}

test('verify exits with 3 for a torn tail, and recovery truncates it', async () => {
  const copy = await copyOf(tenBatches);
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
  await writeThroughNode(copy, []);
  expect((await runInProcess(['log', 'verify', copy])).status).toBe(0);
  expect(await dump(copy)).toEqual(await dump(tenBatches));
});

test('verify exits with 4 for a flipped bit below the recovery point, names the batch and truncates nothing', async () => {
  const copy = await copyOf(tenBatches);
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

test('a segment truncated below the recovery point makes verify exit with 4 and a node with 11', async () => {
  const data = await copyOf(tenBatches);
  const batches = await dump(data);
  const file = join(data, batches[0]?.file ?? '');
  truncateSync(file, batches[5]?.position ?? 0);
  expect((await runInProcess(['log', 'verify', data])).status).toBe(4);
  expect(await startFailingNode(data)).toEqual({ code: 11, log: expect.stringContaining('-0: segment 0 has') });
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
