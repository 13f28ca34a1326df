import { readdirSync } from 'node:fs';
import { connect } from '@millrace/client';
import { expect, test, vi } from 'vitest';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { startExample } from '../../support/example.js';

removeDirectoriesAfterwards();
vi.setConfig({ testTimeout: 240_000 });

const patiently = { timeout: 180_000 };

test('an unknown example is a usage error, and --list names the known ones', async () => {
  expect(await (await startExample('nonsense')).exited).toEqual([2, null]);
  const { exited, output } = await startExample('--list');
  await exited;
  expect(output()).toMatch(/^ {2}market +A trading page/m);
});

test('metrics: summarizes the samples of both agents, and known samples exactly', async () => {
  const { output, interrupt, exited, temporary } = await startExample('metrics');
  for (const series of ['web-1/heap_mib', 'web-2/load']) await expect.poll(output, patiently).toContain(series);

  const client = await connect(/Console +(\S+)/.exec(output())?.[1]);
  const producer = client.producer();
  const minute = (Math.floor(Date.now() / 60_000) + 20) * 60_000;
  // The last sample closes the window.
  for (const [value, ms] of [
    [2, 0],
    [9, 1999],
    [1, 500],
    [100, 10_000],
  ] as const)
    await producer.send({ topic: 'samples', key: 'db/load', value: String(value), timestamp: minute + ms });
  await client.close();
  await expect.poll(output, patiently).toMatch(/db\/load +min +1\.00 +mean +4\.00 +max +9\.00 +of 3 samples/);
  interrupt();
  expect(await exited).toEqual([0, null]);
  expect(readdirSync(temporary)).toEqual([]);
});

test('messaging: billing handles a newer order, and an incompatible shop does not start', async () => {
  const { output } = await startExample('messaging');
  await expect.poll(output, patiently).toContain('Ctrl-C');
  expect(output()).toContain('shop 1: the teapot is PAID');
  expect(output()).toContain('shop 2: the piano is DECLINED');
  expect(output()).toMatch(/shop 3: may not start: .*cents/);
});
