import { once } from 'node:events';
import { existsSync, readFileSync } from 'node:fs';
import { get, type IncomingMessage } from 'node:http';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { connect } from '@millrace/client';
import { afterEach, expect, test } from 'vitest';
import { commandsAt } from '../../support/cli/command.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll, startFailingNode, startNode } from '../../support/node-process.mjs';

// Tests a real node in its own process, from an operator's point of view.

removeDirectoriesAfterwards();
afterEach(killAll);

const newData = async () => join(await newDirectory(), 'data');

async function failureOf(start: Promise<unknown>): Promise<string> {
  try {
    await start;
    return 'started';
  } catch (error) {
    return error instanceof Error ? error.message : String(error);
  }
}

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

test('reports readiness on stdout and in node.json, and shuts down cleanly on SIGTERM', async () => {
  const data = await newData();
  const node = await startNode(data);
  const readyLine = { ready: true, pid: node.pid, kafka: [expect.stringMatching(/^127\.0\.0\.1:\d+$/)], gateway: node.url };
  expect(JSON.parse(readFileSync(join(data, 'node.json'), 'utf8'))).toEqual(readyLine);
  const ready = await fetch(`${node.url}/readyz`);
  expect(ready.status).toBe(200);
  expect(await node.kill('SIGTERM')).toBe(0);
  expect(existsSync(join(data, 'node.json'))).toBe(false);
});

test('the log level can be changed at run time on all threads', async () => {
  const node = await startNode(await newData(), ['--shards', '2']);
  const { run, out } = commandsAt(node.gateway);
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

test('shuts down cleanly on SIGINT, with exit code 130', async () => {
  const node = await startNode(await newData());
  expect(await node.kill('SIGINT')).toBe(130);
  expect(node.log.at(-1)).toContain('stopped');
});

test('topics and records survive a clean stop and a kill, and each start raises the leader epoch', async () => {
  const data = await newData();
  const epochs: number[] = [];
  for (const [runIndex, signal] of (['SIGTERM', 'SIGKILL', 'SIGTERM'] as const).entries()) {
    const node = await startNode(data);
    const client = await connect(node.gateway);
    if (runIndex === 0) await client.admin.createTopic('kept', { partitions: 1, configs: { 'retention.ms': '3600000' } });
    await client.producer().send({ topic: 'kept', value: `life ${runIndex}` });
    const [kept] = await client.admin.listTopics(['kept']);
    epochs.push(kept?.partitions[0]?.leaderEpoch ?? -1);
    expect(await valuesOf(node.gateway, 'kept', runIndex + 1)).toEqual(
      Array.from({ length: runIndex + 1 }, (_, index) => `life ${index}`),
    );
    await client.close();
    await node.kill(signal);
  }
  expect(epochs[1]).toBeGreaterThan(epochs[0] ?? 0);
  expect(epochs[2]).toBeGreaterThan(epochs[1] ?? 0);
});

test('a port in use is reported, and a data directory in use has its own exit code', async () => {
  const data = await newData();
  const node = await startNode(data);
  expect(await failureOf(startNode(await newData(), ['--gateway', node.gateway]))).toContain('is already in use');
  expect(await failureOf(startNode(data))).toContain('"exitCode":10');
});

test('fails to start with more data threads than --memory allows, and names the required size', async () => {
  const options = ['--shards', '16', '--memory', '64MiB'];
  expect(await failureOf(startNode(await newData(), options))).toContain('need at least --memory 3328MiB');
});

test('above the disk usage limit, rejects produce requests, fails /readyz and still serves reads', async () => {
  const data = await newData();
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
  expect(await valuesOf(full.gateway, 'full', 1)).toEqual(['before']);
  await fullClient.admin.deleteTopic('full');
  await fullClient.close();
});

test('producing to an unknown topic creates it, unless auto-creation is disabled', async () => {
  const open = await startNode(await newData(), ['--num-partitions', '3']);
  const client = await connect(open.gateway);
  await client.producer().send({ topic: 'new', value: 'one' });
  const [created] = await client.admin.listTopics(['new']);
  expect(created?.partitions.length).toBe(3);
  await client.close();

  const closed = await startNode(await newData(), ['--auto-create-topics-enable', 'false']);
  const other = await connect(closed.gateway);
  await expect(other.producer({ deliveryTimeoutMs: 1000 }).send({ topic: 'new', value: 'one' })).rejects.toThrow();
  await other.close();
});

test('a first start logs the new data directory without a warning, and --data-must-exist forbids it', async () => {
  const data = await newData();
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

test('a node bound to all addresses accepts its advertised host names and reports the first to clients', async () => {
  const names = ['--gateway-advertised', 'broker.example:0,other.example:443'];
  const node = await startNode(await newData(), ['--gateway', '0.0.0.0:0', '--insecure', ...names]);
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
  const { nodes } = JSON.parse(await commandsAt(`127.0.0.1:${port}`).out(['cluster', 'status', '--json']));
  expect(nodes).toMatchObject([{ nodeId: 1, gateway: `broker.example:${port}`, kafka: [node.kafka] }]);
});
