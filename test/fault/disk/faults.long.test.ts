import { execFileSync } from 'node:child_process';
import { closeSync, existsSync, fsyncSync, openSync, readFileSync, writeFileSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '@millrace/client';
import { afterEach, beforeEach, expect, onTestFinished, test } from 'vitest';
import { flipBit, journalWrites, metadataFrames, segmentBatches, segmentFiles } from '../../support/bit-rot.mjs';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { FaultyDisk } from '../../support/faulty-disk.mjs';
import { killAll, startFailingNode, startNode } from '../../support/node-process.mjs';
import { Writer } from './records.js';

// A test that survives a fault proves nothing unless the fault is real. These tests show that each one is.

removeDirectoriesAfterwards();

const options = ['--journal', '8MiB', '--shards', '1'];
let disk: FaultyDisk;

beforeEach(() => {
  disk = new FaultyDisk(96);
});

afterEach(async () => {
  killAll();
  await disk.remove();
});

function writeDurably(name: string): void {
  const descriptor = openSync(join(disk.path, name), 'w');
  writeFileSync(descriptor, name);
  fsyncSync(descriptor);
  closeSync(descriptor);
}

const isOnDisk = (name: string) => existsSync(join(disk.path, name)) && readFileSync(join(disk.path, name), 'utf8') === name;

test('a power cut keeps what was synced and loses the page cache', async () => {
  writeDurably('synced');
  writeFileSync(join(disk.path, 'cached'), 'cached');
  await disk.cutPower();
  expect(['synced', 'cached'].filter(isOnDisk)).toEqual(['synced']);
});

test.for([
  ['cutPower', 'new'],
  ['loseWriteCache', 'old'],
] as const)('after %s, a block that was overwritten with O_DIRECT and not synced has its %s content', async ([cut, expected]) => {
  const cached = new FaultyDisk(96, undefined, 'ext4', { canLoseWriteCache: true });
  onTestFinished(() => cached.remove());
  const file = join(cached.path, 'block');
  const write = (text: string, conversions: string) =>
    execFileSync('dd', [`of=${file}`, 'bs=4096', 'oflag=direct', `conv=${conversions}`, 'status=none'], {
      input: text.padEnd(4096),
    });
  write('old', 'fsync');
  write('new', 'notrunc');
  await cached[cut]();
  expect(readFileSync(file, 'utf8').trim()).toBe(expected);
});

test('a rollback loses what was synced after the snapshot', async () => {
  writeDurably('before');
  await disk.snapshot();
  writeDurably('after');
  await disk.rollBack();
  expect(['before', 'after'].filter(isOnDisk)).toEqual(['before']);
});

test('a sync on a hung disk completes only after the release, and on a slow disk between two stalls', async () => {
  const file = await open(join(disk.path, 'file'), 'w');
  await disk.hang();
  const synced = file.write('text').then(() => file.sync());
  expect(await Promise.race([synced, sleep(500, 'hangs')])).toBe('hangs');
  await disk.release();
  await synced;
  disk.stallRepeatedly(100, 50);
  await file.write('more').then(() => file.sync());
  await file.close();
});

test('a node notices a flipped bit in its journal and in its metadata', async () => {
  const data = join(disk.path, 'data');
  const node = await startNode(data, options);
  const client = await connect(node.gateway);
  const writer = await new Writer(client, 'kept').create();
  for (let round = 0; round < 3; round++) await writer.writeAll(8);
  await expect.poll(() => segmentFiles(data).flatMap(segmentBatches).length, { timeout: 30_000 }).toBeGreaterThan(0);
  await client.destroy();
  await node.kill('SIGKILL');
  for (const [extent, complaint] of [
    [journalWrites(data)[0]?.at(-2), /journal/],
    [metadataFrames(data)[0], /metadata/],
  ] as const) {
    if (extent === undefined) throw new Error(`found nothing to damage for ${complaint}`);
    flipBit(extent);
    expect((await startFailingNode(data, options)).log).toMatch(complaint);
    flipBit(extent);
  }
});
