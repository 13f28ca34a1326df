import { setImmediate as nextTick } from 'node:timers/promises';
import { beforeAll, expect, test } from 'vitest';
import { runCommandLine } from '../../../ts/cli/run.js';
import { Inspection } from '../../../ts/native/inspection.js';
import { numberedBatches, writeThroughNode } from '../../support/batch-writer.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { millrace } from '../../support/log-command.js';

removeDirectoriesAfterwards();

/** No test changes this directory. */
let data: string;

beforeAll(async () => {
  data = await newDirectory();
  await writeThroughNode(data, numberedBatches(20_000, 100));
});

/** Runs a command as if Ctrl-C were pressed as soon as it installs its handler. */
async function interrupted(...args: readonly string[]) {
  const output = { out: '', error: '' };
  const reason = await runCommandLine(args, {
    out: (text) => {
      output.out += text;
    },
    error: (text) => {
      output.error += text;
    },
    bytes: () => undefined,
    isStderrTty: false,
    isStdoutTty: false,
    onInterrupt: (drain) => drain(),
    onOutputLost: () => undefined,
  });
  return { reason, ...output };
}

test.each(['verify', 'dump'])('Ctrl-C stops log %s during the scan and releases the directory', async (subcommand) => {
  const error = expect.stringMatching(/^millrace: stopped by Ctrl-C; \d+ MiB checked\n$/);
  expect(await interrupted('log', subcommand, data)).toEqual({ reason: 'interrupted', out: '', error });
  expect(millrace(['log', 'verify', data]).status).toBe(0);
});

test('reports scan progress without blocking the event loop', async () => {
  const sizes: number[] = [];
  let ticks = 0;
  const counting = setInterval(() => {
    ticks += 1;
  }, 1);
  const watch = { signal: new AbortController().signal, onRead: (size: number) => sizes.push(size) };
  const opened = await Inspection.ofDirectory(data, 'auto', watch);
  clearInterval(counting);
  if (!opened.ok) throw new Error(opened.error.message);
  expect(sizes.at(-1)).toBeGreaterThan(100_000);
  expect(sizes).toEqual([...sizes].sort((a, b) => a - b));
  expect(ticks).toBeGreaterThan(0);
  expect([...opened.value.batches()]).toHaveLength(200);
  opened.value.close();
});

test('a dump buffers little more than its reader has consumed', async () => {
  let count = 0;
  let unread = 0;
  const out = (text: string) => {
    count += text.split('\n').length - 1;
    unread += text.length;
    expect(unread).toBeLessThan(1 << 18);
  };
  const reason = await runCommandLine(['log', 'dump', data, '--json', '--records'], {
    out,
    error: () => undefined,
    async bytes(chunk) {
      out(Buffer.from(chunk).toString());
      for (let tick = 0; tick < 5; tick++) await nextTick();
      unread = 0;
    },
    isStderrTty: false,
    isStdoutTty: false,
    onInterrupt: () => undefined,
    onOutputLost: () => undefined,
  });
  expect({ reason, count }).toEqual({ reason: 'done', count: 200 });
});
