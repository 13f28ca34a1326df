import { once } from 'node:events';
import { existsSync, readFileSync } from 'node:fs';
import { get, type IncomingMessage } from 'node:http';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { connect } from '@millrace/client';
import { afterEach, expect, test } from 'vitest';
import { commandsAt } from '../../support/cli/command.js';
import { runInProcess } from '../../support/cli/in-process.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll, startFailingNode, startNode } from '../../support/node-process.mjs';

// Tests a real node in its own process, from an operator's point of view.

removeDirectoriesAfterwards();
afterEach(killAll);

/** Reads the values of a single-partition topic in order, from the beginning. */
async function valuesOf(address: string, topic: string, count: number): Promise<readonly string[]> {
  const client = await connect(address);
  const values: string[] = [];
  for await (const { value } of client.consumer({ topics: [topic], from: 'beginning' })) {
    values.push(Buffer.from(value as Uint8Array).toString());
    if (values.length === count) break;
  }
  await client.close();
  return values;
}

test('reports readiness on stdout and in node.json, keeps a second node out of its data directory, and shuts down cleanly on SIGTERM', async () => {
  const data = await newDirectory();
  const node = await startNode(data);
  const readyLine = { ready: true, pid: node.pid, kafka: [expect.stringMatching(/^127\.0\.0\.1:\d+$/)], gateway: node.url };
  expect(JSON.parse(readFileSync(join(data, 'node.json'), 'utf8'))).toEqual(readyLine);
  const ready = await fetch(`${node.url}/readyz`);
  expect(ready.status).toBe(200);
  // The second node's ports are in use too, but the directory is what it reports.
  expect(await startFailingNode(data, ['--gateway', node.gateway, '--kafka', node.kafka])).toEqual({
    code: 10,
    log: expect.stringContaining(`the data directory ${data} is in use by process ${node.pid}`),
  });
  expect(await node.kill('SIGTERM')).toBe(0);
  expect(existsSync(join(data, 'node.json'))).toBe(false);
});

test('the log level can be changed at run time on all threads', async () => {
  const node = await startNode(await newDirectory(), ['--shards', '2']);
  const { run, out } = commandsAt(node.gateway, [], runInProcess);
  const logged = (text: string) => node.log.map((line) => JSON.parse(line)).filter(({ msg }) => msg === text);
  /** Opens several connections, so that both threads get some. */
  const connectSome = async () => {
    for (let n = 0; n < 12; n++) await (await connect(node.gateway, { clientId: `client ${n}` })).close();
  };
  expect(await out(['cluster', 'log-level'])).toBe('info\n');
  await connectSome();
  expect(logged('WebSocket client sent hello')).toEqual([]);
  expect(await out(['cluster', 'log-level', '--set', 'debug'])).toBe('log level set to debug until the node restarts\n');
  expect(JSON.parse(await out(['cluster', 'log-level', '--json']))).toEqual({ level: 'debug' });
  await connectSome();
  const clients = () => new Set(logged('WebSocket client sent hello').map(({ client }) => client));
  // The cluster thread writes the other threads' log lines asynchronously.
  while (clients().size < 12) await new Promise((resolve) => setTimeout(resolve, 5));
  expect(logged('log level changed')).toMatchObject([{ from: 'info', to: 'debug' }]);
  expect(logged('command completed')).toMatchObject([{ level: 20, command: 'setLogLevel' }]);
  expect(await run(['cluster', 'log-level', '--set', 'debgu'])).toMatchObject({ status: 2 });
  await out(['cluster', 'log-level', '--set', 'error']);
  const before = node.log.length;
  await connectSome();
  expect(await node.kill('SIGTERM')).toBe(0);
  // Not even the shutdown is logged.
  expect(node.log.slice(before)).toEqual([]);
});

test('topics and records survive a clean stop and a kill, each start raises the leader epoch, and SIGINT exits with 130', async () => {
  const data = await newDirectory();
  const epochs: number[] = [];
  const exitCodes: (number | null)[] = [];
  for (const [runIndex, signal] of (['SIGTERM', 'SIGKILL', 'SIGINT'] as const).entries()) {
    const node = await startNode(data, ['--shards', '2']);
    const client = await connect(node.gateway);
    if (runIndex === 0) await client.admin.createTopic('kept', { partitions: 1, configs: { 'retention.ms': '3600000' } });
    await client.producer().send({ topic: 'kept', value: `life ${runIndex}` });
    const [kept] = await client.admin.listTopics(['kept']);
    epochs.push(kept?.partitions[0]?.leaderEpoch ?? -1);
    expect(await valuesOf(node.gateway, 'kept', runIndex + 1)).toEqual(
      Array.from({ length: runIndex + 1 }, (_, index) => `life ${index}`),
    );
    await client.close();
    exitCodes.push(await node.kill(signal));
    if (signal === 'SIGINT') expect(node.log.at(-1)).toContain('stopped');
  }
  expect(exitCodes).toEqual([0, null, 130]);
  expect(epochs[1]).toBeGreaterThan(epochs[0] ?? 0);
  expect(epochs[2]).toBeGreaterThan(epochs[1] ?? 0);
});

test('a node bound to all addresses accepts its advertised host names and reports the first to clients', async () => {
  const names = ['--gateway-advertised', 'broker.example:0,other.example:443'];
  const node = await startNode(await newDirectory(), ['--shards', '2', '--gateway', '0.0.0.0:0', '--insecure', ...names]);
  const port = node.gateway.split(':')[1] ?? '';
  const responseFor = async (host: string) => {
    const [response] = (await once(get({ host: '127.0.0.1', port, path: '/readyz', headers: { host } }), 'response')) as [
      IncomingMessage,
    ];
    return { status: response.statusCode, text: await text(response) };
  };
  for (const host of [`broker.example:${port}`, 'other.example', '10.1.2.3'])
    expect(await responseFor(host)).toMatchObject({ status: 200 });
  expect(await responseFor('evil.example')).toEqual({ status: 403, text: expect.stringContaining('gateway-advertised') });
  const { nodes } = JSON.parse(await commandsAt(`127.0.0.1:${port}`, [], runInProcess).out(['cluster', 'status', '--json']));
  expect(nodes).toMatchObject([{ nodeId: 1, gateway: `broker.example:${port}`, kafka: [node.kafka] }]);
});
