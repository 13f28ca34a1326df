import { randomBytes } from 'node:crypto';
import { expect, onTestFinished, test, vi } from 'vitest';
import { connectBuckets } from '../../../ts/services/backup/bucket/connection.js';
import { Keyring } from '../../../ts/services/backup/bucket/encryption.js';
import { placeHold, releaseHold } from '../../../ts/services/backup/bucket/holds.js';
import { newRunId } from '../../../ts/services/backup/bucket/layout.js';
import { pruneBackups } from '../../../ts/services/backup/bucket/prune.js';
import { jobOn } from '../../support/backup/engine.js';
import { MemoryStore } from '../../support/backup/memory-store.js';
import { keysOf } from '../../support/s3/server.js';

const location = { url: 's3://tier' };
const jobWith = (tier: MemoryStore, store = new MemoryStore()) => ({ ...jobOn(store), openTier: () => tier });

test("pruning a copy of a backup prefix keeps the original's hold", async () => {
  const tier = new MemoryStore();
  const original = jobWith(tier);
  const copy = jobWith(tier, Object.assign(new MemoryStore(), { urlOf: (key: string) => `s3://copy/${key}` }));
  await placeHold(original, 'x', location, {});
  await copy.store.put('tiers/x', await original.store.get('tiers/x'));
  await releaseHold(copy, 'x');
  expect([await keysOf(tier), await keysOf(copy.store)]).toEqual([['holds/x'], []]);
  expect(copy.notices).toEqual([expect.stringContaining('is kept for the backup in s3://memory/')]);
  await releaseHold(original, 'x');
  expect(await keysOf(tier)).toEqual([]);
});

test("pruning a copy with the same name on another server keeps the original's hold", async () => {
  const tier = new MemoryStore();
  const [original, copy] = [jobWith(tier), { ...jobWith(tier), endpoint: 'https://other.example.com' }];
  await placeHold(original, 'x', { ...location, endpoint: 'https://tier.example.com' }, {});
  await copy.store.put('tiers/x', await original.store.get('tiers/x'));
  await releaseHold(copy, 'x');
  expect(await keysOf(tier)).toEqual(['holds/x']);
  await releaseHold(original, 'x');
  expect(await keysOf(tier)).toEqual([]);
});

test('a hold that is stored after its release is pruned after the next backup, and those of other locations stay', async () => {
  const [late = '', foreign = '', next = ''] = [1, 2, 3].map((second) => newRunId(1000 * second, undefined));
  const tier = new MemoryStore();
  const job = jobWith(tier);
  await placeHold(jobWith(tier, Object.assign(new MemoryStore(), { urlOf: () => 's3://other/' })), foreign, location, {});
  await placeHold(job, late, location, {});
  const hold = await tier.get(`holds/${late}`);
  await releaseHold(job, late);
  await tier.put(`holds/${late}`, hold);
  await placeHold(job, next, location, {});
  await pruneBackups(job, {});
  expect([await keysOf(tier), await keysOf(job.store), job.notices]).toEqual([[`holds/${foreign}`], [], []]);
});

test('a damaged hold is released', async () => {
  const tier = new MemoryStore();
  const job = jobWith(tier);
  await placeHold(job, 'x', location, {});
  await tier.put('holds/x', Buffer.from('damaged'));
  await releaseHold(job, 'x');
  expect(await keysOf(tier)).toEqual([]);
});

test('with a key, only a sealed object in tiers/ releases a hold', async () => {
  const tier = new MemoryStore();
  const plain = jobWith(tier);
  const job = { ...plain, keyring: Keyring.parse(randomBytes(32).toString('hex')) };
  await placeHold(job, 'sealed', location, {});
  await placeHold(plain, 'unsealed', location, {});
  await expect(releaseHold(plain, 'sealed')).rejects.toThrow('no key is configured');
  for (const id of ['sealed', 'unsealed']) await releaseHold(job, id);
  expect(await keysOf(tier)).toEqual(['holds/unsealed']);
  expect(job.notices).toEqual([expect.stringContaining('tiers/unsealed')]);
});

test('no request is signed for an endpoint that only an object in tiers/ names', async () => {
  for (const name of ['AWS_ACCESS_KEY_ID', 'AWS_SECRET_ACCESS_KEY']) vi.stubEnv(name, 'long-term');
  vi.stubEnv('AWS_SESSION_TOKEN', undefined);
  const { openTier, close } = connectBuckets({ url: 's3://backups', endpoint: 'http://127.0.0.1:1' }, {}, {});
  onTestFinished(() => {
    close();
    vi.unstubAllEnvs();
  });
  const job = { ...jobOn(new MemoryStore()), openTier };
  await job.store.put('tiers/x', Buffer.from(JSON.stringify({ ...location, endpoint: 'http://127.0.0.1:2' })));
  await expect(releaseHold(job, 'x')).rejects.toThrow('a server that you have not named');
});
