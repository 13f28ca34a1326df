import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { readBrokerConfig } from '../model/config/broker-config-reader.js';
import { defaultMemory, defaultShards } from '../model/config/sizing.js';
import { bundledProfiles, findProfile, tunedProfileFile } from './hardware-profiles.js';
import { choose, settingsOf } from './tune/choose.js';
import type { Measurements } from './tune/measurements.js';

let folder: string;
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'millrace-profiles-'));
});
afterEach(() => rmSync(folder, { recursive: true }));

const profile = (name: string) => JSON.stringify({ name, about: '', isVerified: true, settings: {} });

test('every bundled profile loads and is named after its file', () => {
  const names = bundledProfiles();
  expect(names).toContain('laptop');
  expect(names.map((name) => findProfile(name, [folder])?.profile.name)).toEqual(names);
});

test.each([
  ['nvme-small', 8, 32],
  ['nvme-large', 32, 128],
])('%s gives its server of %i cores and %i GiB no fewer shards and no less memory than the defaults', (name, coresCount, gib) => {
  const config = readBrokerConfig({ profile: { name, settings: findProfile(name, [])?.profile.settings ?? {} } });
  if (!config.ok) throw new Error(config.error);
  const { memory, shards = defaultShards(coresCount, memory) } = config.value;
  expect(shards).toBeGreaterThanOrEqual(defaultShards(coresCount));
  expect(memory ?? Infinity).toBeGreaterThanOrEqual(defaultMemory(gib * 2 ** 30, shards));
});

test('a bundled profile that claims to be measured has the settings that tune chooses from its measurements', () => {
  const verified = bundledProfiles()
    .flatMap((name) => findProfile(name, []) ?? [])
    .filter(({ profile }) => profile.isVerified);
  for (const { file, profile } of verified)
    expect(settingsOf(choose(profile.measured as unknown as Measurements)), file).toEqual(profile.settings);
});

test("defaults to the data directory's tuned profile, preferring the one inside it over the one next to it", () => {
  const data = join(folder, 'data');
  expect(findProfile(undefined, [data])).toBeUndefined();
  writeFileSync(tunedProfileFile(data), profile('beside'));
  expect(findProfile(undefined, [data])?.profile.name).toBe('beside');
  expect(findProfile(undefined, [join(folder, 'other')])).toBeUndefined();
  mkdirSync(data);
  expect(findProfile(undefined, [data])?.profile.name).toBe('beside');
  writeFileSync(tunedProfileFile(data), profile('within'));
  expect(findProfile(undefined, [data])?.profile.name).toBe('within');
  expect(findProfile(undefined, [join(folder, 'other'), data])?.profile.name).toBe('within');
  expect(findProfile('laptop', [data])?.profile.name).toBe('laptop');
});

test('loads a profile from a file path and rejects invalid JSON', () => {
  const file = join(folder, 'mine');
  writeFileSync(file, profile('mine'));
  expect(findProfile(file, [folder])).toMatchObject({ file, profile: { name: 'mine' } });
  writeFileSync(file, '{');
  expect(() => findProfile(file, [folder])).toThrow(/cannot be read/);
});
