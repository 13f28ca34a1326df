import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { connect } from '@millrace/client';
import { afterEach, expect, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll, startFailingNode, startNode } from '../../support/node-process.mjs';

// Settings and limits of a real node that each need a start of their own.

removeDirectoriesAfterwards();
afterEach(killAll);

async function failureOf(start: Promise<unknown>): Promise<string> {
  try {
    await start;
    return 'started';
  } catch (error) {
    return error instanceof Error ? error.message : String(error);
  }
}

test('fails to start with more data threads than --memory allows, and names the required size', async () => {
  const options = ['--shards', '16', '--memory', '64MiB'];
  expect(await failureOf(startNode(await newDirectory(), options))).toContain('need at least --memory 512MiB');
});

test('above the disk usage limit, rejects produce requests, fails /readyz and still serves reads', async () => {
  const data = await newDirectory();
  const node = await startNode(data);
  const client = await connect(node.gateway);
  await client.producer().send({ topic: 'full', value: 'before' });
  await client.close();
  await node.kill('SIGTERM');

  const full = await startNode(data, ['--disk-full-percent', '1']);
  const fullClient = await connect(full.gateway);
  const producer = fullClient.producer({ deliveryTimeoutMs: 1000 });
  await expect(producer.send({ topic: 'full', value: 'beyond' })).rejects.toThrow(/disk is .*% full/);
  const ready = await fetch(`${full.url}/readyz`);
  expect([ready.status, await ready.text()]).toEqual([503, expect.stringContaining('% full')]);
  expect(await (await fetch(`${full.url}/metrics`)).text()).toContain('millrace_produce_blocked{reason="disk-full"} 1\n');
  // Operations that would create files are also rejected, before any metadata is changed.
  await expect(fullClient.admin.createTopic('other')).rejects.toMatchObject({ code: 'disk-full' });
  expect(await fullClient.admin.listTopics(['other'])).toEqual([]);
  const consumer = fullClient.consumer({ topics: ['full'], from: 'beginning' });
  expect(Buffer.from((await consumer[Symbol.asyncIterator]().next()).value?.value ?? []).toString()).toBe('before');
  await consumer.close();
  await fullClient.admin.deleteTopic('full');
  await fullClient.close();
});

test('a first start logs the new data directory without a warning, and --data-must-exist forbids it', async () => {
  const data = join(await newDirectory(), 'data');
  const mustExist = ['--data-must-exist'];
  const failedStart = await startFailingNode(data, mustExist);
  expect({ code: failedStart.code, isMade: existsSync(data) }).toEqual({ code: 1, isMade: false });
  expect(failedStart.log).toContain('is not a data directory');
  const isNew = ({ log }: { readonly log: readonly string[] }) =>
    log.some((line) => line.includes('created a new data directory'));
  const first = await startNode(data, ['--log-level', 'info']);
  await expect.poll(() => isNew(first)).toBe(true);
  expect(first.log.filter((line) => line.includes('mounted'))).toEqual([]);
  await first.kill('SIGTERM');
  const second = await startNode(data, [...mustExist, '--log-level', 'info']);
  expect(isNew(second)).toBe(false);
  expect(await second.kill('SIGTERM')).toBe(0);
});
