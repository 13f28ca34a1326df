import { once } from 'node:events';
import { mkdirSync, writeFileSync } from 'node:fs';
import { createServer as createHttpServer } from 'node:http';
import { type AddressInfo, createServer, type Server } from 'node:net';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, expect, test, vi } from 'vitest';
import { runCommand, startCommand } from '../../support/cli/command.js';
import { runInProcess } from '../../support/cli/in-process.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll, type RunningNode, startNode } from '../../support/node-process.mjs';

// Tests how the client commands find a node.

removeDirectoriesAfterwards();
afterAll(killAll);
afterEach(() => void vi.unstubAllEnvs());

const nowhere = '127.0.0.1:1';
let node: RunningNode;

beforeAll(async () => {
  // A node must also start in a shell that has the variable set.
  vi.stubEnv('MILLRACE_BOOTSTRAP', nowhere);
  node = await startNode(await newDirectory(), ['--shards', '2']);
});

test('MILLRACE_BOOTSTRAP names the gateway, unless -b does', async () => {
  vi.stubEnv('MILLRACE_BOOTSTRAP', node.gateway);
  expect(await runCommand(['topic', 'list', '--json'])).toEqual({ status: 0, stdout: '[]\n', stderr: '' });
  const overridden = await runInProcess(['topic', 'list', '-b', nowhere]);
  expect(overridden).toMatchObject({ status: 1, stderr: expect.stringContaining(`nothing is listening at ${nowhere}`) });
  vi.stubEnv('MILLRACE_BOOTSTRAP', 'no port');
  expect(await runInProcess(['topic', 'list'])).toMatchObject({
    status: 2,
    stderr: expect.stringContaining('MILLRACE_BOOTSTRAP'),
  });
});

test('the first gateway that responds is used when several are given', async () => {
  const result = await runInProcess(['topic', 'list', '--json', '--bootstrap', `${nowhere},${node.gateway}`]);
  expect(result).toEqual({ status: 0, stdout: '[]\n', stderr: '' });
});

test('cluster status shows the Kafka address', async () => {
  const status = (...format: string[]) => runInProcess(['cluster', 'status', '-b', node.gateway, ...format]);
  expect((await status()).stdout).toContain(node.kafka);
  expect((await status('--tsv')).stdout.split('\t').slice(0, 3)).toEqual(['1', node.gateway, node.kafka]);
  expect(JSON.parse((await status('--json')).stdout).nodes).toEqual([
    {
      nodeId: 1,
      gateway: node.gateway,
      kafka: [node.kafka],
      state: 'active',
      version: expect.any(String),
      shards: 2,
      leaders: 0,
      replicas: 0,
    },
  ]);
});

test('a gateway that rejects the Host header is recognized, and its reason is shown', async () => {
  // The resolver reads 127.1 as 127.0.0.1, but the node does not know that name.
  const result = await runInProcess(['topic', 'list', '-b', node.gateway.replace('127.0.0.1', '127.1')]);
  expect(result).toMatchObject({ status: 1, stderr: expect.stringMatching(/rejected the request: .*--gateway-advertised/) });
});

async function listen(server: Server): Promise<string> {
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

test('explains how to start a node when nothing is listening', async () => {
  const server = createServer();
  const at = await listen(server);
  server.close();
  await once(server, 'close');
  const result = await runCommand(['topic', 'list', '--bootstrap', at]);
  expect({ status: result.status, stdout: result.stdout }).toEqual({ status: 1, stdout: '' });
  expect(result.stderr).toContain(`millrace: nothing is listening at ${at}; `);
  expect(result.stderr).toContain('start a node with: millrace start');
});

test('does not mistake a web server for a gateway', async () => {
  const server = createHttpServer((_, reply) => reply.writeHead(200).end('<html>hello</html>'));
  const at = await listen(server);
  const result = await runInProcess(['produce', 't', '--bootstrap', at], 'x\n');
  server.close();
  expect(result.status).toBe(1);
  expect(result.stderr).toContain(`${at} is a web server, but not a Millrace gateway`);
});

/**
 * A server that behaves like Kafka: it closes the connection on an oversized request, and otherwise echoes the correlation
 * id.
 */
function kafkaLike(): Server {
  return createServer((socket) => {
    socket.on('error', () => undefined);
    socket.once('data', (bytes: Buffer) => {
      if (bytes.readInt32BE(0) > 1 << 20) return socket.destroy();
      const reply = Buffer.alloc(14);
      reply.writeInt32BE(10, 0);
      bytes.copy(reply, 4, 8, 12);
      return socket.write(reply);
    });
  });
}

test('identifies a Kafka port and suggests the gateway recorded in the local data directory', async () => {
  const server = kafkaLike();
  const at = await listen(server);
  const directory = await newDirectory();
  mkdirSync(join(directory, 'data'));
  writeFileSync(join(directory, 'data', 'node.json'), JSON.stringify({ gateway: `http://${node.gateway}` }));
  const { child, result } = startCommand(['topic', 'list', '--bootstrap', at], directory);
  child.stdin.end();
  const { status, stderr } = await result;
  server.close();
  expect(status).toBe(1);
  expect(stderr).toBe(
    `millrace: ${at} is a Kafka port, not a Millrace gateway; found a gateway at ${node.gateway}, use --bootstrap ${node.gateway}\n`,
  );
});

test("suggests a node's own gateway when given its Kafka port", async () => {
  // Run from a directory without a node's data.
  const { child, result } = startCommand(['topic', 'list', '--bootstrap', node.kafka], await newDirectory());
  child.stdin.end();
  const { status, stderr } = await result;
  expect(status).toBe(1);
  expect(stderr).toContain(`is a Kafka port, not a Millrace gateway; found a gateway at ${node.gateway}, use --bootstrap`);
});

test('reports a service with an unknown protocol as not a gateway', async () => {
  const server = createServer((socket) => {
    socket.on('error', () => undefined);
    socket.end('220 mail.example ESMTP\r\n');
  });
  const at = await listen(server);
  const result = await runInProcess(['cluster', 'status', '--bootstrap', at]);
  server.close();
  expect(result.status).toBe(1);
  expect(result.stderr).toContain(`the service at ${at} is not a Millrace gateway`);
});

test('--bootstrap accepts a URL and rejects an invalid address', async () => {
  expect((await runInProcess(['topic', 'list', '--json', '--bootstrap', `http://${node.gateway}/`])).stdout).toBe('[]\n');
  const result = await runInProcess(['topic', 'list', '--bootstrap', 'localhost']);
  expect(result.status).toBe(2);
  expect(result.stderr).toContain('--bootstrap must be HOST:PORT, such as 127.0.0.1:9080');
});
