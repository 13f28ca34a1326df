import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { commandsAt, waitForOutput } from '../../support/cli/command.js';
import { runInProcess } from '../../support/cli/in-process.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll, startNode } from '../../support/node-process.mjs';

removeDirectoriesAfterwards();
afterAll(killAll);

let cli: ReturnType<typeof commandsAt>;

beforeAll(async () => {
  const node = await startNode(await newDirectory());
  cli = commandsAt(node.gateway, [], runInProcess);
});

const oneShard = ['--shards', '1'];

test('Ctrl-C on produce sends and counts complete lines, drops a partial line, and exits with 130', async () => {
  await cli.out(['topic', 'create', 'interrupted']);
  const { child, result } = cli.start(['produce', 'interrupted']);
  child.stdin.write('one\ntwo\nhal');
  expect(await cli.out(['consume', 'interrupted', '--from', 'beginning', '--max', '2'])).toBe('one\ntwo\n');
  child.kill('SIGINT');
  const { status, stderr } = await result;
  expect(status).toBe(130);
  expect(stderr).toMatch(/^millrace: stopped by Ctrl-C; 2 records written to topic 'interrupted' and acknowledged/);
  expect(await cli.out(['consume', 'interrupted', '--from', 'beginning', '--idle-exit', '1.5'])).toBe('one\ntwo\n');
});

test('Ctrl-C on produce while the node is down reports the unacknowledged records and exits', async () => {
  const node = await startNode(await newDirectory(), oneShard);
  const nodeCli = commandsAt(node.gateway, [], runInProcess);
  await nodeCli.out(['topic', 'create', 'left']);
  const { child, result } = nodeCli.start(['produce', 'left']);
  child.stdin.write('one\n');
  expect(await nodeCli.start(['consume', 'left', '--from', 'beginning', '--max', '1']).result).toMatchObject({ status: 0 });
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
  await cli.out(['topic', 'create', 'much']);
  const { child, result } = cli.start(['produce', 'much']);
  const line = `${'y'.repeat(99)}\n`.repeat(1000);
  const feed = () => {
    while (child.stdin.writable && child.stdin.write(line));
  };
  child.stdin.on('drain', feed);
  feed();
  await cli.out(['consume', 'much', '--from', 'beginning', '--max', '1000']);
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
  const first = await startNode(directory, oneShard);
  const nodeCli = commandsAt(first.gateway, [], runInProcess);
  await nodeCli.out(['produce', 'outlived'], 'one\n');
  const writing = nodeCli.start(['produce', 'outlived']);
  const reading = nodeCli.start(['consume', 'outlived', '--from', 'beginning', '--max', '3']);
  writing.child.stdin.write('two\n');
  await waitForOutput(reading.child.stdout, /two\n/);
  const lossReported = waitForOutput(writing.child.stderr, /lost connection/);
  await first.kill('SIGKILL');
  await lossReported;
  writing.child.stdin.end('three\n');
  await startNode(directory, [...oneShard, '--gateway', first.gateway]);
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
