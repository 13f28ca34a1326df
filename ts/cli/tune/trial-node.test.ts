import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import type { HardwareProfile } from '../../model/config/hardware-profile.js';
import { measureClient } from './client-pace.js';
import type { Prediction } from './predict.js';
import { trialsText } from './report.js';
import { TrialNode } from './trial-node.js';
import { verify } from './verify.js';

let folder: string;
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'millrace-trial-'));
});
afterEach(() => rmSync(folder, { recursive: true, force: true }));

const profile: HardwareProfile = { name: 'p', about: '', isVerified: false, settings: { shards: 1, journal: '1MiB' } };

test('runs every workload on a real node and leaves no files behind', async () => {
  const placeholder = { rate: 1, p50Ms: 1, p99Ms: 1, limit: 'disk' } as const;
  const predictions: readonly Prediction[] = (['steady', 'ingest', 'catch-up'] as const).map((workload) => ({
    workload,
    ...placeholder,
  }));
  const progressMessages: string[] = [];
  const trials = await verify(folder, profile, predictions, 100, (what) => progressMessages.push(what));
  expect(trials.map(({ workload }) => workload)).toEqual(['steady', 'ingest', 'catch-up']);
  for (const { measured, errors, load } of trials) {
    expect(measured.rate).toBeGreaterThan(0);
    expect(measured.p50Ms).toBeLessThanOrEqual(measured.p99Ms);
    expect(errors.rate).toBeCloseTo(1 / measured.rate - 1);
    expect(load.node).toBeGreaterThan(0);
  }
  // Only the steady workload sends on a schedule.
  expect(trialsText(trials).match(/send delay/g)).toHaveLength(1);
  expect(progressMessages).toHaveLength(4);
  expect(readdirSync(folder)).toEqual([]);
});

test('reports why a node failed to start', async () => {
  const broken = { ...profile, settings: { shards: 0 } };
  await expect(TrialNode.start(folder, broken)).rejects.toThrow(/shards/);
  expect(readdirSync(folder)).toEqual([]);
});

test('a trial node exits and removes its data when its parent is killed', async () => {
  const module = new URL('../../../dist/cli/tune/trial-node.js', import.meta.url).href;
  const script = `const { TrialNode } = await import('${module}');
    const node = await TrialNode.start(${JSON.stringify(folder)}, ${JSON.stringify(profile)});
    console.log(node.gateway);`;
  const starter = spawn(process.execPath, ['--input-type=module', '-e', script], { stdio: ['ignore', 'pipe', 'inherit'] });
  await once(starter.stdout, 'data');
  expect(readdirSync(folder)).toHaveLength(1);
  starter.kill('SIGKILL');
  await vi.waitFor(() => expect(readdirSync(folder)).toEqual([]), { timeout: 30_000 });
});

test('measures client speed against a no-op server', async () => {
  expect(await measureClient(20)).toBeGreaterThan(0);
});
