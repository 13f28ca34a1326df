import { connect } from '@millrace/client';
import { expect, test } from 'vitest';
import { startNode } from '../../support/node-process.mjs';
import { data, deliveryTimeoutMs, disk, diskFullMessage, expectRejections, options, untilReady, useSmallDisk } from './full.js';
import { numbersIn, Writer } from './records.js';

useSmallDisk();

test('a node with a full disk rejects produce requests, serves reads, and recovers when a topic is deleted', async () => {
  const node = await startNode(data, options);
  const client = await connect(node.gateway);
  const kept = await new Writer(client, 'kept').create();
  const dropped = await new Writer(client, 'dropped').create();
  await kept.writeAll(320);
  const failures = await dropped.write(100_000, deliveryTimeoutMs);
  expect(failures[0]).toMatchObject({ code: 'timed-out', reason: expect.stringMatching(diskFullMessage) });
  await expectRejections(node);
  expect(await numbersIn(node.gateway, 'kept')).toEqual(kept.acknowledged);
  expect(await numbersIn(node.gateway, 'dropped')).toEqual(dropped.acknowledged);

  await client.admin.deleteTopic('dropped');
  await untilReady(node);
  await kept.writeAll(64);
  expect((await client.producer().send({ topic: 'new', value: 'one more' })).offset).toBe(0);
  expect(await numbersIn(node.gateway, 'kept')).toEqual(kept.acknowledged);
  await client.close();
  await node.kill('SIGKILL');
  const again = await startNode(data, options);
  expect(await numbersIn(again.gateway, 'kept')).toEqual(kept.acknowledged);
  expect(await again.kill('SIGTERM')).toBe(0);
});

test('anomaly 23: a node killed on a full disk restarts with all its data and accepts writes once space is freed', async () => {
  const first = await startNode(data, options);
  const client = await connect(first.gateway);
  const kept = await new Writer(client, 'kept').create();
  await kept.writeAll(160);
  disk.fill();
  const failures = await kept.write(100_000, deliveryTimeoutMs);
  expect(failures[0]).toMatchObject({ code: 'timed-out', reason: expect.stringMatching(diskFullMessage) });
  await first.kill('SIGKILL');

  const second = await startNode(data, [...options, '--gateway', first.gateway]);
  expect(await numbersIn(second.gateway, 'kept')).toEqual(kept.acknowledged);
  // The node may learn of the full disk only from a write, and the first ones can time out while the client still reconnects.
  const nextFailure = async () => (await kept.write(100_000, deliveryTimeoutMs))[0];
  await expect.poll(nextFailure, { timeout: 30_000 }).toMatchObject({ reason: expect.stringMatching(diskFullMessage) });
  await expectRejections(second);
  disk.empty();
  await untilReady(second);
  await kept.writeAll(64);
  await client.close();
  expect(await second.kill('SIGTERM')).toBe(0);
  await disk.replace();
  const third = await startNode(data, options);
  expect(await numbersIn(third.gateway, 'kept')).toEqual(kept.acknowledged);
});
