import { ok } from '@millrace/common/result';
import { expect, test } from 'vitest';
import type { ShardPort } from '../../model/ports.js';
import { ShardCalls } from './shard-calls.js';

test('timestamp searches are sent one at a time for each partition, and other partitions do not wait for them', async () => {
  const sent: { readonly timestampMs: number; readonly finish: () => void }[] = [];
  const find: ShardPort['find'] = (_handle, timestampMs, done) => {
    sent.push({ timestampMs, finish: () => done(ok(undefined)) });
    return 'accepted';
  };
  const calls = new ShardCalls({ find } as ShardPort, { sizeMax: 0, countMax: 2 });
  const results: string[] = [];
  for (const timestampMs of [1, 2, 3, 4])
    calls.find(7, timestampMs, undefined, (found) => results.push(`${timestampMs} ${found.ok || found.error.error}`));
  calls.find(8, 5, undefined, () => undefined);
  expect(sent.map(({ timestampMs }) => timestampMs)).toEqual([1, 5]);
  sent[0]?.finish();
  await Promise.resolve();
  expect(sent.map(({ timestampMs }) => timestampMs)).toEqual([1, 5, 2]);
  expect(results).toEqual(['4 overloaded', '1 true']);
});
