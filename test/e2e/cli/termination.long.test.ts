import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, expect, test } from 'vitest';
import { commandsAt, waitForOutput } from '../../support/cli/command.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll, startNode } from '../../support/node-process.mjs';

removeDirectoriesAfterwards();
afterAll(killAll);

for (const [what, signals] of [
  ['hangs', ['SIGSTOP', 'SIGCONT']],
  ['is down', ['SIGKILL']],
] as const) {
  test(`--idle-exit does not end consume while the node ${what}`, async () => {
    const directory = await newDirectory();
    const node = await startNode(directory);
    const nodeCli = commandsAt(node.gateway);
    const text = `${'y'.repeat(99)}\n`.repeat(200_000);
    await nodeCli.out(['produce', 'slow'], text);
    const { child, result } = nodeCli.start(['consume', 'slow', '--from', 'beginning', '--idle-exit', '1.5']);
    await once(child.stdout, 'data');
    // Pause so that the consumer has not read everything when the node stops.
    child.stdout.pause();
    await sleep(500);
    const [first, second] = signals;
    process.kill(node.pid, first);
    child.stdout.resume();
    await sleep(2500);
    if (second === undefined) await startNode(directory, ['--gateway', node.gateway]);
    else process.kill(node.pid, second);
    const { status, stdout } = await result;
    expect({ status, size: stdout.length }).toEqual({ status: 0, size: text.length });
  });
}

test('Ctrl-C ends produce when its buffer is full and the node is down', async () => {
  const node = await startNode(await newDirectory());
  const nodeCli = commandsAt(node.gateway);
  const { child, result } = nodeCli.start(['produce', 'stuck']);
  child.stdin.write('one\n');
  while ((await nodeCli.run(['consume', 'stuck', '--from', 'beginning', '--max', '1'])).status !== 0) await sleep(20);
  const lossReported = waitForOutput(child.stderr, /lost connection/);
  await node.kill('SIGKILL');
  await lossReported;
  const lines = `${'y'.repeat(999)}\n`.repeat(100);
  let writtenSize = 0;
  const feed = () => {
    child.stdin.write(lines, (error) => {
      writtenSize += lines.length;
      if (!error) feed();
    });
  };
  feed();
  // The command buffers 16 MiB and then stops reading.
  while (writtenSize < 16e6) await sleep(20);
  await sleep(500);
  child.kill('SIGINT');
  const { status, stderr } = await result;
  expect(status).toBe(130);
  expect(stderr).toMatch(
    /closed with unacknowledged records after 2000 ms without a connection.*; 1 record written to topic 'stuck' and acknowledged.*; \d+ failed/,
  );
});

test('consume prints everything when stdout blocks for longer than --idle-exit', async () => {
  const cli = commandsAt((await startNode(await newDirectory())).gateway);
  const text = `${'y'.repeat(99)}\n`.repeat(200_000);
  await cli.out(['produce', 'paused'], text);
  const { child, result } = cli.start(['consume', 'paused', '--from', 'beginning', '--idle-exit', '1.5']);
  await once(child.stdout, 'data');
  child.stdout.pause();
  await sleep(2500);
  child.stdout.resume();
  const { status, stdout } = await result;
  expect({ status, size: stdout.length }).toEqual({ status: 0, size: text.length });
});
