import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { type DataDirectory, LogStore } from '../../../../ts/native/log.js';
import { runInProcess } from '../../../support/cli/in-process.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../../support/directory.js';
import { type AckLine, type DumpLine, parseDump } from '../../../support/log-command.js';
import { lead } from '../../../support/roles.mjs';
import { batchOf, clock, EventRecorder, openDirectory, opened, tickUntil } from '../../../support/store.js';
import { unpack } from './packed-directory.mjs';

// The golden data directory was killed during its last run. A failure here means that a format has changed. If that is intended,
// see "Change a format or a protocol" in CONTRIBUTING.md. freeze.mjs regenerates the directory.

removeDirectoriesAfterwards();

const golden = fileURLToPath(new URL('../../../fixtures/data-directory/', import.meta.url));

async function unpacked(): Promise<string> {
  const data = join(await newDirectory(), 'data');
  unpack(join(golden, 'files'), data);
  return data;
}

function expectedDump(): readonly DumpLine[] {
  return parseDump(readFileSync(join(golden, 'dump.jsonl'), 'utf8'));
}

async function dump(data: string): Promise<readonly DumpLine[]> {
  const { status, stdout, stderr } = await runInProcess(['log', 'dump', data, '--json', '--records']);
  expect({ status, stderr }).toEqual({ status: 0, stderr: '' });
  return parseDump(stdout);
}

test('the golden directory verifies and dumps its original contents', async () => {
  const data = await unpacked();
  const { status, stdout } = await runInProcess(['log', 'verify', data, '--json']);
  expect(JSON.parse(stdout)).toMatchObject(JSON.parse(readFileSync(join(golden, 'verify.json'), 'utf8')));
  expect(status).toBe(0);
  expect(await dump(data)).toMatchObject(expectedDump());
});

test.each([
  [2, 'auto'],
  [1, 'fallback'],
] as const)('the golden directory accepts new appends with %s shards and the %s I/O backend', async (shards, io) => {
  const data = await unpacked();
  const before = expectedDump();
  const lastEpoch = Math.max(...before.map(({ epoch }) => epoch));
  const acks = appendToEach(openDirectory(data, { shards, io }), shards, ['synced', 'replicated']);
  expect(await runInProcess(['log', 'verify', data])).toMatchObject({ status: 0, stderr: '' });
  const after = await dump(data);
  expect(after.filter(({ epoch }) => epoch <= lastEpoch)).toMatchObject(before);
  const added = after.filter(({ epoch }) => epoch > lastEpoch);
  expect(sorted(added)).toEqual(sorted(acks));
  for (const ack of acks) expect(ack.base).toBeGreaterThan(lastOf(before, ack));
});

/** Appends five batches to each partition of the topics, and closes the directory. */
function appendToEach(directory: DataDirectory, shards: number, names: readonly string[]): readonly AckLine[] {
  const acks: AckLine[] = [];
  const topics = directory.topics().filter(({ name }) => names.includes(name));
  for (let shard = 0; shard < shards; shard++) {
    const store = opened(LogStore.open(directory.id, shard, clock));
    for (const { handle, index: partition, topic: id } of store.binding.partitions()) {
      const topic = topics.find((candidate) => candidate.id === id)?.name;
      if (topic === undefined) continue;
      expect(lead(store, handle, directory.report.incarnation)).toBeUndefined();
      const events = new EventRecorder();
      for (let requestId = 0; requestId < 5; requestId++) store.appendLarge(handle, requestId, batchOf(['new', 'lines']));
      tickUntil(store, events, () => events.acks.length + events.rejections.length === 5);
      expect(events.rejections).toEqual([]);
      acks.push(...events.acks.map(({ base, next, crc }) => ({ topic, partition, base, last: next - 1, crc })));
    }
    expect(store.close(new EventRecorder())).toBeUndefined();
  }
  directory.close();
  expect(acks).toHaveLength(15);
  return acks;
}

function sorted(batches: readonly AckLine[]): readonly string[] {
  return batches.map(({ topic, partition, base, last, crc }) => `${topic} ${partition} ${base} ${last} ${crc}`).sort();
}

function lastOf(batches: readonly DumpLine[], { topic, partition }: { topic: string; partition: number }): number {
  const own = batches.filter((batch) => batch.topic === topic && batch.partition === partition);
  return Math.max(...own.map(({ last }) => last));
}

test('the golden directory keeps its producer state, so resent batches get their original offsets', async () => {
  const data = await unpacked();
  const last = expectedDump()
    .filter(({ topic }) => topic === 'idempotent')
    .slice(-5);
  // Fix the clock at the time the directory was frozen, so that its producers do not expire.
  const frozenMs = Math.max(...expectedDump().flatMap(({ records = [] }) => records.map(({ timestamp }) => timestamp)));
  const frozenClock = { ...clock, wallMs: () => frozenMs };
  const directory = openDirectory(data, { clock: frozenClock });
  const store = opened(LogStore.open(directory.id, 0, frozenClock));
  const topic = directory.topics().find(({ name }) => name === 'idempotent');
  const known = store.binding.partitions().find((state) => state.topic === topic?.id);
  expect(lead(store, known?.handle ?? -1)).toBeUndefined();
  const events = new EventRecorder();
  const resent = last.map((batch) => storedBytes(data, batch));
  for (const [requestId, bytes] of resent.entries()) store.appendLarge(known?.handle ?? -1, requestId, bytes);
  tickUntil(store, events, () => events.acks.length + events.rejections.length === last.length);
  expect(events.acks.map(({ base }) => base)).toEqual(last.map(({ base }) => base));
  expect(store.partition(known?.handle ?? -1)?.end).toBe(known?.end);
  store.release();
  directory.close();
});

/** Reads a stored batch and clears its base offset, as its producer would have sent it. */
function storedBytes(data: string, { file, position }: DumpLine): Uint8Array {
  const bytes = readFileSync(join(data, file));
  return bytes.subarray(position, position + 12 + bytes.readInt32BE(position + 8)).fill(0, 0, 8);
}
