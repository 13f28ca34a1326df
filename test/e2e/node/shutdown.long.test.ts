import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, openSync, rmSync } from 'node:fs';
import { createServer, type Server } from 'node:net';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { Readable } from 'node:stream';
import { setImmediate as nextTick, setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { afterEach, expect, test } from 'vitest';
import { exitCodes } from '../../../ts/model/exit-codes.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll, startNode } from '../../support/node-process.mjs';

removeDirectoriesAfterwards();
afterEach(killAll);

const main = fileURLToPath(new URL('../../../dist/cli/main.js', import.meta.url));

const portOf = (server: Server) => {
  const address = server.address();
  return typeof address === 'object' && address !== null ? address.port : 0;
};

/** Binds the port exclusively. Returns undefined if it is in use. */
async function tryBind(port: number): Promise<Server | undefined> {
  const server = createServer();
  const isTaken = await new Promise<boolean>((resolve) => {
    server.once('error', () => resolve(false));
    server.listen({ host: '127.0.0.1', port, exclusive: true }, () => resolve(true));
  });
  return isTaken ? server : undefined;
}

async function freePort(): Promise<number> {
  const server = await tryBind(0);
  if (server === undefined) throw new Error('no free port');
  const port = portOf(server);
  server.close();
  await once(server, 'close');
  return port;
}

test('a node that races for its port at startup either gets it or exits with all its threads', async () => {
  const port = await freePort();
  const options = ['--data', await newDirectory(), '--gateway', `127.0.0.1:${port}`, '--kafka', '127.0.0.1:0', '--shards', '2'];
  const child = spawn(process.execPath, [main, 'start', ...options], { stdio: ['ignore', 'pipe', 'pipe'] });
  const exited = once(child, 'exit');
  let log = '';
  let isReady = false;
  let taken: Server | undefined;
  // Between reserving the port and serving on it, the node releases it for a moment. Try to grab it in that window.
  const raceForPort = async () => {
    while (!isReady && taken === undefined && child.exitCode === null) {
      taken = await tryBind(port);
      // A bind failure is reported without an event loop iteration, so yield explicitly or no other event would be handled.
      await nextTick();
    }
  };
  let taking: Promise<void> | undefined;
  createInterface({ input: child.stderr }).on('line', (line) => {
    log += line;
    if (line.includes('data directory opened')) taking ??= raceForPort();
  });
  const ready = once(createInterface({ input: child.stdout }), 'line').then(() => {
    isReady = true;
  });
  try {
    await Promise.race([ready, exited]);
    await taking;
    expect(taken === undefined).toBe(isReady);
    if (isReady) child.kill('SIGTERM');
    expect(await exited).toEqual([isReady ? 0 : 1, null]);
    if (!isReady) expect(log).toMatch(/is (already )?in use/);
  } finally {
    child.kill('SIGKILL');
    taken?.close();
  }
});

test('when two nodes start on the same port, one serves and the other reports the port in use', async () => {
  const port = await freePort();
  const start = async () => startNode(await newDirectory(), ['--gateway', `127.0.0.1:${port}`, '--shards', '1']);
  const started = await Promise.allSettled([start(), start()]);
  const [served] = started.filter((one) => one.status === 'fulfilled');
  const [rejected, ...others] = started.filter((one) => one.status === 'rejected');
  expect(String(rejected?.reason)).toContain('is already in use');
  expect(others).toEqual([]);
  expect(await served?.value.kill('SIGTERM')).toBe(0);
});

// A signal arrives twice when npm forwards a Ctrl-C that the terminal also sent to the node, or when systemd signals every
// process of a service.
test.each([
  ['SIGINT', exitCodes.interrupted.code],
  ['SIGTERM', exitCodes.done.code],
] as const)('a node shuts down cleanly when %s arrives twice in quick succession', async (signal, code) => {
  const node = await startNode(await newDirectory());
  void node.kill(signal);
  // Let the node receive the first signal, because two pending signals would be merged into one.
  await sleep(5);
  // null means that the second signal arrived after shutdown had finished, and killed the exiting process.
  expect([code, null]).toContain(await node.kill(signal));
  expect(node.log.at(-1)).toContain('"msg":"stopped"');
});

/** Reads a child's stream line by line. Its type is nullable because the child's other streams are files. */
const linesOf = (stream: Readable | null) => createInterface({ input: stream as Readable });

/** Behaves like a file on a full disk. */
const full = openSync('/dev/full', 'w');
const commonOptions = ['--gateway', '127.0.0.1:0', '--kafka', '127.0.0.1:0', '--shards', '3'];

// Wraps the thread's own message listener. A second listener would consume messages that arrive before the real one is attached.
const failing = `import { isMainThread, parentPort } from 'node:worker_threads';
  const breaks = (listener) => (message) => listener(message.method === 'listen' ? { ...message, method: 'assign', args: [] } : message);
  if (!isMainThread) parentPort.on = (name, listener) => Object.getPrototypeOf(parentPort).on.call(parentPort, name, breaks(listener));`;
/** Arguments that start a node in which a data thread crashes. */
const failingNode = ['--import', `data:text/javascript,${encodeURIComponent(failing)}`, main, 'start', ...commonOptions];

test('a node that crashes prints the location in the source files', async () => {
  const options = ['--data', await newDirectory()];
  const child = spawn(process.execPath, [...failingNode, ...options], { stdio: ['ignore', 'ignore', 'pipe'] });
  let output = '';
  child.stderr.setEncoding('utf8').on('data', (text: string) => {
    output += text;
  });
  const [code] = await once(child, 'close');
  expect({ code, output }).toEqual({
    code: 1,
    output: expect.stringMatching(/uncaught error in a thread: .*\n.*\/ts\/broker\/threads\/data-thread\.ts:\d+/),
  });
});

test('a stale node.json from a killed node is removed as soon as the next node opens the directory', async () => {
  const data = await newDirectory();
  const killed = await startNode(data);
  await killed.kill('SIGKILL');
  expect(existsSync(join(data, 'node.json'))).toBe(true);
  // This node crashes before it writes its own node.json.
  const child = spawn(process.execPath, [...failingNode, '--data', data], { stdio: 'ignore' });
  await once(child, 'exit');
  expect(existsSync(join(data, 'node.json'))).toBe(false);
});

test('a node that logs to a full disk still serves and shuts down cleanly', async () => {
  const options = ['start', '--data', await newDirectory(), ...commonOptions];
  const child = spawn(process.execPath, [main, ...options], { stdio: ['ignore', 'pipe', full] });
  const exited = once(child, 'exit');
  const ready = once(linesOf(child.stdout), 'line').then(([line]) => JSON.parse(line));
  expect(await Promise.race([ready, exited])).toMatchObject({ ready: true });
  child.kill('SIGTERM');
  expect(await exited).toEqual([0, null]);
});

test.each(['pipe', full] as const)(
  'a node that cannot write its ready line still serves and drains (stdout: %s)',
  async (stdout) => {
    const options = ['start', '--data', await newDirectory(), ...commonOptions];
    const child = spawn(process.execPath, [main, ...options], { stdio: ['ignore', stdout, 'pipe'] });
    child.stdout?.destroy();
    let last = '';
    linesOf(child.stderr).on('line', (line) => {
      last = line;
      if (line.includes('"msg":"ready"')) child.kill('SIGTERM');
    });
    expect(await once(child, 'close')).toEqual([0, null]);
    expect(last).toContain('"msg":"stopped"');
  },
);

test('a crash keeps its exit code when stderr is not writable', async () => {
  const child = spawn(process.execPath, [...failingNode, '--data', await newDirectory()], { stdio: ['ignore', 'ignore', full] });
  expect(await once(child, 'exit')).toEqual([1, null]);
});

test('a node that cannot remove node.json logs that and still exits cleanly', async () => {
  const data = await newDirectory();
  const node = await startNode(data);
  // Make the unlink fail, as it would on a file system that has become read-only.
  rmSync(join(data, 'node.json'));
  mkdirSync(join(data, 'node.json'));
  expect(await node.kill('SIGTERM')).toBe(0);
  expect(node.log.slice(-2)).toEqual([expect.stringContaining('could not remove node.json'), expect.stringContaining('stopped')]);
});
