import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, expect, test } from 'vitest';
import { commandsAt } from '../../support/cli/command.js';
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
