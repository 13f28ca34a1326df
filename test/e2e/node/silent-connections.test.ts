import { readdirSync } from 'node:fs';
import { createConnection, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, expect, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { Client } from '../../support/gateway/client.js';
import { batchOf } from '../../support/gateway/test-gateway.js';
import { killAll, startNode } from '../../support/node-process.mjs';

removeDirectoriesAfterwards();
let silent: Socket[] = [];
afterEach(() => {
  for (const socket of silent) socket.destroy();
  silent = [];
  return killAll();
});

const filesMax = 1024;
const partitions = 50;

/** Opens more silent connections than the node accepts, and waits until its descriptor count stops growing. */
async function floodConnections(port: number, pid: number): Promise<void> {
  const openCount = () => readdirSync(`/proc/${pid}/fd`).length;
  const before = openCount();
  const more = Array.from({ length: filesMax }, () => createConnection(port, '127.0.0.1').on('error', () => undefined));
  silent.push(...more);
  let [previous, count] = [0, openCount()];
  while (count < before + filesMax / 32 || count !== previous) {
    await sleep(200);
    [previous, count] = [count, openCount()];
  }
}

test('silent connections cannot use up the descriptors that the log needs', async () => {
  const node = await startNode(await newDirectory(), ['--shards', '2'], { filesMax });
  const port = Number(new URL(node.url).port);
  const client = await Client.open(port);
  await floodConnections(Number(node.kafka.split(':')[1]), node.pid);
  // Health probes still succeed when the client limit is reached.
  expect((await fetch(`${node.url}/readyz`)).status).toBe(200);
  await floodConnections(port, node.pid);
  // Each partition needs its own files.
  expect(await client.request({ createTopic: { name: 't', partitions } })).toMatchObject({ body: 'createTopic' });
  const stored = Array.from({ length: partitions }, (_, partition) => client.produce('t', batchOf(['a']), partition));
  for (const result of await Promise.all(stored)) expect(result).toMatchObject({ error: null });
  client.close();
});
