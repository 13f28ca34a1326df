import { cpSync, existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { afterAll, expect, test } from 'vitest';
import type { StoreEntry } from '../contract.js';
import { CachedStore } from './cached-store.js';
import { StateDatabase } from './database.js';
import { StateDirectory } from './directory.js';

const folder = mkdtempSync(join(tmpdir(), 'streams-state-'));
afterAll(() => rmSync(folder, { recursive: true }));

const codec = {
  encode: (entry: StoreEntry) => Buffer.from(JSON.stringify(entry)),
  decode: (bytes: Uint8Array): StoreEntry => JSON.parse(Buffer.from(bytes).toString()),
};
const long = 'x'.repeat(1900);
const aKey = fc.constantFrom(
  '',
  '\0',
  'a',
  'a\0',
  'a\0\0',
  'b',
  '\xff',
  long,
  ...[...'abcd'].map((end) => long + end.repeat(200)),
);
const aStep = fc.record({
  kind: fc.constantFrom('put', 'put', 'put', 'delete', 'get', 'range', 'commit', 'abort', 'evict', 'load'),
  key: aKey,
  to: fc.option(aKey, { nil: undefined }),
  number: fc.integer({ min: 1, max: 5 }),
});
const sorted = <T>(map: Map<string, T>) => [...map].sort(([a], [b]) => (a < b ? -1 : 1));

test('a store equals a map through evictions and aborts, and its snapshot and changelog hold only what was committed', async () => {
  const database = new StateDatabase(join(folder, 'model'), ['counts'], false);
  const table = database.table('counts');
  const property = fc.property(fc.array(aStep, { maxLength: 100, size: 'max' }), (steps) => {
    database.clear();
    database.commit();
    let store = new CachedStore(codec, table);
    let model = new Map<string, StoreEntry>();
    let committed = new Map(model);
    const changelog = new Map(model);
    for (const [timestamp, { kind, key, to, number }] of steps.entries()) {
      if (kind === 'put') {
        model.set(key, { value: number, timestamp });
        store.put(key, { value: number, timestamp });
      } else if (kind === 'delete') {
        model.delete(key);
        store.delete(key);
      } else if (kind === 'get') expect(store.get(key)).toEqual(model.get(key));
      else if (kind === 'range') {
        const expected = sorted(model).filter(([each]) => each >= key && (to === undefined || each < to));
        expect(store.range(key, to, number)).toEqual(expected.slice(0, number));
        const rows = database.withSnapshot((snapshot) => table.range('', undefined, 100, snapshot));
        expect(rows.map(([each, bytes]) => [each, codec.decode(bytes)])).toEqual(sorted(committed));
      } else if (kind === 'commit') {
        store.flush((each, bytes) => (bytes === null ? changelog.delete(each) : changelog.set(each, codec.decode(bytes))));
        database.commit();
        committed = new Map(model);
        expect(changelog).toEqual(committed);
      } else if (kind === 'abort') {
        store.flush(() => undefined);
        database.rollBack();
        store = new CachedStore(codec, table);
        model = new Map(committed);
      } else if (kind === 'evict') store.shrinkTo(number * 200);
      else store.loadIfSmall(Number.POSITIVE_INFINITY);
    }
    store.flush(() => undefined);
    store.shrinkTo(0);
    expect(store.size).toBe(0);
  });
  await fc.assert(property, { numRuns: 150 });
  await database.close();
});

test('instances get separate directories, and a restarted one gets its id and state back', async () => {
  const path = join(folder, 'shared');
  const first = await StateDirectory.open(path);
  const second = await StateDirectory.open(path);
  expect(second.instanceId).not.toBe(first.instanceId);
  const checkpoint = { topicId: 't', offset: 7, currentAtMs: 1 };
  first.database('0_0', []).setCheckpoint('counts', 0, checkpoint);
  first.database('0_0', []).commit();
  await first.close();
  const again = await StateDirectory.open(path, 'a later boot');
  expect(again.instanceId).toBe(first.instanceId);
  expect(again.database('0_0', []).checkpoint('counts', 0)).toEqual(checkpoint);
  again.removeUnused(new Set(), 60_000);
  again.removeUnused(new Set(['0_0']), 0);
  expect(existsSync(join(path, '1/state/0_0'))).toBe(true);
  again.removeUnused(new Set(), 0);
  expect(again.database('0_0', []).checkpoint('counts', 0)).toBeUndefined();
  await Promise.all([again.close(), second.close()]);
});

test('state that was in use survives a killed process, but not a reboot', async () => {
  const running = await StateDirectory.open(join(folder, 'running'), 'first boot');
  running.database('0_0', []).setCheckpoint('counts', 0, { topicId: 't', offset: 7, currentAtMs: 1 });
  running.database('0_0', []).commit();
  running.database('0_0', []).setCheckpoint('counts', 0, { topicId: 't', offset: 8, currentAtMs: 1 });
  for (const [bootId, offset] of [
    ['first boot', 7],
    ['second boot', undefined],
  ] as const) {
    cpSync(join(folder, 'running'), join(folder, bootId), { recursive: true, filter: (path) => !path.endsWith('lock.mdb') });
    const copy = await StateDirectory.open(join(folder, bootId), bootId);
    expect(copy.instanceId).toBe(running.instanceId);
    expect(copy.database('0_0', []).checkpoint('counts', 0)?.offset).toBe(offset);
    await copy.close();
  }
  await running.close();
});
