import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import type { HardwareProfile } from '../../model/config/hardware-profile.js';
import { startTrialNode } from './trial-node.js';

let folder: string;
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), "millrace-trial's "));
});
afterEach(() => rmSync(folder, { recursive: true, force: true }));

const profile: HardwareProfile = { name: 'p', about: '', isVerified: false, settings: { shards: 1, journal: '1MiB' } };

test('reports why a node failed to start', async () => {
  const broken = { ...profile, settings: { shards: 0 } };
  await expect(startTrialNode([folder], broken)).rejects.toThrow(/shards/);
  expect(readdirSync(folder)).toEqual([]);
});

test('a trial node exits and removes its data on every drive when its parent is killed', async () => {
  const module = new URL('../../../dist/cli/tune/trial-node.js', import.meta.url).href;
  const script = `const { startTrialNode } = await import('${module}');
    const node = await startTrialNode(${JSON.stringify([folder, folder])}, ${JSON.stringify({ ...profile, settings: { ...profile.settings, shards: 2 } })});
    console.log(node.gateway);`;
  const starter = spawn(process.execPath, ['--input-type=module', '-e', script], { stdio: ['ignore', 'pipe', 'inherit'] });
  await once(starter.stdout, 'data');
  expect(readdirSync(folder)).toHaveLength(2);
  starter.kill('SIGKILL');
  await vi.waitFor(() => expect(readdirSync(folder)).toEqual([]), { timeout: 30_000 });
});
