import { execFileSync } from 'node:child_process';
import { rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { connect } from '@millrace/client';
import { expect, test, vi } from 'vitest';
import { Client } from '../../support/gateway/client.js';
import { startNode } from '../../support/node-process.mjs';
import { batchOf } from '../../support/store.js';
import { data, deliveryTimeoutMs, disk, diskFullMessage, options, untilReady, useSmallDisk } from './full.js';
import { numbersIn, Writer } from './records.js';

useSmallDisk();

test('shortening retention frees space even when all data of the topic is in active segments', async () => {
  const node = await startNode(data, options);
  const client = await connect(node.gateway);
  const kept = await new Writer(client, 'kept').create();
  await kept.writeAll(64);
  await client.admin.createTopic('expired', { partitions: 2 });
  const failures = await new Writer(client, 'expired').write(100_000, deliveryTimeoutMs);
  expect(failures[0]).toMatchObject({ code: 'timed-out', reason: expect.stringMatching(diskFullMessage) });

  await client.admin.alterTopicConfigs('expired', { 'retention.ms': '1000' });
  await untilReady(node);
  await kept.writeAll(320);
  const { usage } = await client.admin.describeTopic('expired');
  expect(usage.map(({ size, logStartOffset, highWatermark }) => [size, highWatermark - logStartOffset])).toEqual([
    [0, 0],
    [0, 0],
  ]);
  expect(await numbersIn(node.gateway, 'kept')).toEqual(kept.acknowledged);
  await client.close();
  expect(await node.kill('SIGTERM')).toBe(0);
});

test("recovery takes the consumers' reserve if the disk is full and the store's own reserve is spent", async () => {
  const first = await startNode(data, options);
  const client = await connect(first.gateway);
  const kept = await new Writer(client, 'kept').create();
  await vi.waitFor(() => expect(statSync(join(data, 'reserve.4')).blocks).toBeGreaterThan(0), { timeout: 30_000 });
  execFileSync('sync', ['-f', data]);
  await kept.writeAll(16);
  await client.close();
  await first.kill('SIGKILL');
  await disk.cutPower();
  rmSync(join(data, 'reserve'), { force: true });
  disk.fill();

  const second = await startNode(data, options);
  expect(await numbersIn(second.gateway, 'kept')).toEqual(kept.acknowledged);
});

test('partitions created on a full disk report disk-full and are served once space is freed', async () => {
  const node = await startNode(data, options);
  const client = await connect(node.gateway);
  const kept = await new Writer(client, 'kept').create();
  await kept.writeAll(16);
  // Leave enough space for the topic's metadata, but not for its partition directories. The node must not look meanwhile,
  // because the disk is completely full for a moment.
  process.kill(node.pid, 'SIGSTOP');
  disk.fill(64);
  process.kill(node.pid, 'SIGCONT');
  const why =
    /partition \d+ of the topic has no disk space for its files \(ENOSPC: .*\): it will be served once space is available/;
  const diskFull = { code: 'disk-full', retriable: true, reason: expect.stringMatching(why) };
  await expect(client.admin.createTopic('wide', { partitions: 200 })).rejects.toMatchObject(diskFull);
  const raw = await Client.open(Number(node.gateway.split(':')[1]));
  const rejection = { code: 61, retry: 1, text: expect.stringMatching(why) };
  expect(await raw.produce('wide', batchOf(['one']))).toMatchObject({ error: rejection });
  const fetched = await raw.request({ fetch: { topic: 'wide', partition: 0, offset: 0, maxBytes: 1000 } });
  expect(fetched).toMatchObject({ body: 'error', error: rejection });
  raw.close();
  // Other topics keep working until the node itself detects that the disk is full.
  const rejected = { code: 'timed-out', reason: expect.stringMatching(diskFullMessage) };
  await expect.poll(async () => (await kept.write(1, deliveryTimeoutMs))[0], { timeout: 20_000 }).toMatchObject(rejected);

  disk.empty();
  await untilReady(node);
  const sent = await client.producer().send({ topic: 'wide', partition: 199, value: 'one' });
  expect([sent.partition, sent.offset]).toEqual([199, 0]);
  expect((await client.admin.describeTopic('wide')).usage).toHaveLength(200);
  await client.close();
  expect(await node.kill('SIGTERM')).toBe(0);
});

test('a node starts on a disk with no free inodes and can delete a topic there', async () => {
  const first = await startNode(data, [...options, '--shards', '3']);
  const client = await connect(first.gateway);
  const kept = await new Writer(client, 'kept').create();
  await kept.writeAll(16);
  await client.close();
  expect(await first.kill('SIGTERM')).toBe(0);
  disk.exhaustInodes();
  const second = await startNode(data, [...options, '--shards', '3']);
  expect(await numbersIn(second.gateway, 'kept')).toEqual(kept.acknowledged);
  const again = await connect(second.gateway);
  await again.admin.deleteTopic('kept');
  await again.close();
  expect(await second.kill('SIGTERM')).toBe(0);
});

test('a journal that cannot grow on a full disk grows once space is freed', async () => {
  const sizes = ['--journal', '12MiB', '--message-size-max', '1MiB', '--segment-preallocate-max', '64KiB'];
  const node = await startNode(data, ['--disk-full-percent', '100', '--shards', '1', ...sizes]);
  const journalSize = () => statSync(join(data, 'journal', '00000.journal')).size;
  const client = await connect(node.gateway);
  const kept = await new Writer(client, 'kept').create();
  await kept.writeAll(16);
  const size = journalSize();
  // Leave enough space for records that fill half of the journal, but not for its next 1.5 MiB extension.
  disk.fill(1_400);
  await kept.write(100_000, deliveryTimeoutMs);
  disk.empty();
  await untilReady(node);
  await kept.writeAll(320);
  expect(journalSize()).toBeGreaterThan(size);
  expect(await numbersIn(node.gateway, 'kept')).toEqual(kept.acknowledged);
  await client.close();
  expect(await node.kill('SIGTERM')).toBe(0);
});
