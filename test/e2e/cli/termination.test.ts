import { once } from 'node:events';
import { mkdirSync, writeFileSync } from 'node:fs';
import { createServer as createHttpServer } from 'node:http';
import { type AddressInfo, createServer, type Server } from 'node:net';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { commandsAt, linesOf, runCommand, startCommand, waitForOutput } from '../../support/cli/command.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll, startNode } from '../../support/node-process.mjs';

removeDirectoriesAfterwards();
afterAll(killAll);

let cli: ReturnType<typeof commandsAt>;
let gateway: string;

beforeAll(async () => {
  const node = await startNode(await newDirectory());
  gateway = node.gateway;
  cli = commandsAt(gateway);
});

async function listen(server: Server): Promise<string> {
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

test('Ctrl-C on produce sends and counts complete lines, drops a partial line, and exits with 130', async () => {
  const { child, result } = cli.start(['produce', 'interrupted']);
  const reading = cli.start(['consume', 'interrupted', '--from', 'beginning', '--max', '2']);
  child.stdin.write('one\ntwo\nhal');
  // The consumer may start before the topic exists, so retry.
  let seen = await reading.result;
  while (seen.status === 1) seen = await cli.run(['consume', 'interrupted', '--from', 'beginning', '--max', '2']);
  expect(seen.stdout).toBe('one\ntwo\n');
  child.kill('SIGINT');
  const { status, stderr } = await result;
  expect(status).toBe(130);
  expect(stderr).toMatch(/^millrace: stopped by Ctrl-C; 2 records written to topic 'interrupted' and acknowledged/);
  expect(await cli.out(['consume', 'interrupted', '--from', 'beginning', '--idle-exit', '1.5'])).toBe('one\ntwo\n');
});

test('Ctrl-C on produce while the node is down reports the unacknowledged records and exits', async () => {
  const node = await startNode(await newDirectory());
  const nodeCli = commandsAt(node.gateway);
  const { child, result } = nodeCli.start(['produce', 'left']);
  child.stdin.write('one\n');
  while ((await nodeCli.run(['consume', 'left', '--from', 'beginning', '--max', '1'])).status !== 0) await sleep(20);
  const lossReported = waitForOutput(child.stderr, /lost connection/);
  await node.kill('SIGKILL');
  await lossReported;
  child.stdin.write('two\n');
  // Ctrl-C takes the same path whether or not the input has already ended.
  child.stdin.end();
  await sleep(100);
  child.kill('SIGINT');
  const { status, stderr } = await result;
  expect(status).toBe(130);
  expect(stderr).toMatch(
    /closed with unacknowledged records after 2000 ms without a connection.*; 1 record written to topic 'left' and acknowledged.*; 1 failed/,
  );
});

test('Ctrl-C with many records in flight reports exactly the number stored', async () => {
  const { child, result } = cli.start(['produce', 'much']);
  const line = `${'y'.repeat(99)}\n`.repeat(1000);
  const feed = () => {
    while (child.stdin.writable && child.stdin.write(line));
  };
  child.stdin.on('drain', feed);
  feed();
  while ((await cli.run(['consume', 'much', '--from', 'beginning', '--max', '1000'])).status !== 0) await sleep(20);
  child.kill('SIGINT');
  const { status, stderr } = await result;
  expect(status).toBe(130);
  const count = Number(/(\d+) records written to topic '\S+' and acknowledged/.exec(stderr)?.[1]);
  const { partitions } = JSON.parse(await cli.out(['topic', 'describe', 'much', '--json']));
  expect(partitions[0].highWatermark).toBe(count);
});

test('Ctrl-C on consume prints the received records and exits with 130', async () => {
  await cli.out(['produce', 'watched'], 'a\nb\n');
  const { child, result } = cli.start(['consume', 'watched', '--from', 'beginning']);
  await waitForOutput(child.stdout, /b\n/);
  child.kill('SIGINT');
  expect(await result).toEqual({ status: 130, stdout: 'a\nb\n', stderr: 'millrace: stopped by Ctrl-C; 2 records printed\n' });
});

test('consume exits quietly when its stdout is closed', async () => {
  await cli.out(['produce', 'early'], 'line\n'.repeat(200_000));
  const { child, result } = cli.start(['consume', 'early', '--from', 'beginning']);
  await once(child.stdout, 'data');
  child.stdout.destroy();
  expect(await result).toMatchObject({ status: 0, stderr: '' });
});

test('commands survive a node restart and report the reconnection', async () => {
  const directory = await newDirectory();
  const first = await startNode(directory);
  const nodeCli = commandsAt(first.gateway);
  await nodeCli.out(['produce', 'outlived'], 'one\n');
  const writing = nodeCli.start(['produce', 'outlived']);
  const reading = nodeCli.start(['consume', 'outlived', '--from', 'beginning', '--max', '3']);
  writing.child.stdin.write('two\n');
  await waitForOutput(reading.child.stdout, /two\n/);
  const lossReported = waitForOutput(writing.child.stderr, /lost connection/);
  await first.kill('SIGKILL');
  await lossReported;
  writing.child.stdin.end('three\n');
  await startNode(directory, ['--gateway', first.gateway]);
  const written = await writing.result;
  expect(written.status).toBe(0);
  expect(written.stderr).toMatch(
    /lost connection to \S+ .*\nmillrace: reconnected\nmillrace: 2 records written to topic '\S+' and acknowledged/,
  );
  expect(await reading.result).toMatchObject({ status: 0, stdout: 'one\ntwo\nthree\n' });
});

test('consume exits with a message when its topic is deleted', async () => {
  await cli.out(['produce', 'doomed'], 'x\n');
  const { child, result } = cli.start(['consume', 'doomed', '--from', 'beginning']);
  await waitForOutput(child.stdout, /x\n/);
  await cli.out(['topic', 'delete', 'doomed']);
  const { status, stderr } = await result;
  expect(status).toBe(1);
  expect(stderr).toContain('the topic was deleted');
});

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
  const result = await runCommand(['produce', 't', '--bootstrap', at], 'x\n');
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
    socket.once('data', (bytes) => {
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
  writeFileSync(join(directory, 'data', 'node.json'), JSON.stringify({ gateway: `http://${gateway}` }));
  const { child, result } = startCommand(['topic', 'list', '--bootstrap', at], directory);
  child.stdin.end();
  const { status, stderr } = await result;
  server.close();
  expect(status).toBe(1);
  expect(stderr).toBe(
    `millrace: ${at} is a Kafka port, not a Millrace gateway; found a gateway at ${gateway}, use --bootstrap ${gateway}\n`,
  );
});

test("suggests a node's own gateway when given its Kafka port", async () => {
  const node = await startNode(await newDirectory());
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
  const result = await runCommand(['cluster', 'status', '--bootstrap', at]);
  server.close();
  expect(result.status).toBe(1);
  expect(result.stderr).toContain(`the service at ${at} is not a Millrace gateway`);
});

test('--bootstrap accepts a URL and rejects an invalid address', async () => {
  expect(linesOf((await runCommand(['topic', 'list', '--bootstrap', `http://${gateway}/`])).stdout).length).toBeGreaterThan(0);
  const result = await runCommand(['topic', 'list', '--bootstrap', 'localhost']);
  expect(result.status).toBe(2);
  expect(result.stderr).toContain('--bootstrap must be HOST:PORT, such as 127.0.0.1:9080');
});
