import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { offset } from '@millrace/protocol/offset';
import { Piscina } from 'piscina';
import { afterAll, expect, test } from 'vitest';
import { RecordPool } from './record-pool.js';

const folder = mkdtempSync(join(tmpdir(), 'record-pool-'));
afterAll(() => rmSync(folder, { recursive: true }));

const decodeWith = (records: RecordPool, from = 5, size = 1) =>
  records.decode(new Uint8Array(size), offset(from), { countMax: 10, sizeMax: 1000 });
const rejection = (why: string) => ({ ok: false, error: { error: 'overloaded', message: expect.stringContaining(why) } });

test('rejects requests when the pool fails to load, retries on the next request, and closes without a pool', async () => {
  let loadsCount = 0;
  const records = new RecordPool(100, async () => {
    loadsCount += 1;
    throw new Error('too many open files');
  });
  const rejected = rejection('too many open files');
  const decode = () => decodeWith(records);
  expect(await Promise.all([decode(), decode()])).toMatchObject([rejected, rejected]);
  expect(loadsCount).toBe(1);
  expect(await decode()).toMatchObject(rejected);
  expect(loadsCount).toBe(2);
  await records.close();
});

test('rejects all waiting requests when the thread cannot start, and starts a new thread for the next request', async () => {
  const filename = join(folder, 'late.mjs');
  let execArgv = ['--no-such-option'];
  const records = new RecordPool(100, async () => new Piscina({ filename, execArgv, minThreads: 0, maxThreads: 1 }));
  expect(await decodeWith(records)).toMatchObject(rejection('--no-such-option'));
  execArgv = [];
  // Simulates an upgrade that replaces the program files of a running node.
  const missing = rejection('late.mjs');
  expect(await Promise.all([decodeWith(records), decodeWith(records)])).toMatchObject([missing, missing]);
  writeFileSync(filename, 'export default () => "shown";');
  expect(await decodeWith(records)).toBe('shown');
  await records.close();
});

test('rejects the request when the thread dies, and starts a new thread for the next request', async () => {
  const filename = join(folder, 'mortal.mjs');
  writeFileSync(filename, 'export default ({ from }) => (from === 0 ? process.exit(3) : "shown");');
  const records = new RecordPool(100, async () => new Piscina({ filename, minThreads: 0, maxThreads: 1 }));
  expect(await decodeWith(records, 0)).toMatchObject(rejection('exited with code: 3'));
  expect(await decodeWith(records)).toBe('shown');
  await records.close();
});

test('limits the bytes queued, but always admits a single task', async () => {
  const filename = join(folder, 'sized.mjs');
  writeFileSync(filename, 'export default ({ batches }) => batches.length;');
  const records = new RecordPool(100, async () => new Piscina({ filename, minThreads: 0, maxThreads: 1 }));
  const decode = (size: number) => decodeWith(records, 0, size);
  const overloaded = rejection('too many reads');
  expect(await Promise.all([decode(1000), decode(1)])).toEqual([1000, overloaded]);
  expect(await Promise.all([decode(60), decode(40), decode(1)])).toEqual([60, 40, overloaded]);
  await records.close();
});
