import { sleep } from '@millrace/common/async';
import { systemClock } from '@millrace/common/clock';
import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { remoteReadPending } from '../../model/tiering.js';
import { DownloadCache } from './download-cache.js';

const pending = failed(remoteReadPending);
let cache: DownloadCache<string>;
let started: string[];

/** Takes a minute, and a quarter of the cache. */
function download(key: string, result: Result<string, Failure> = ok(key)) {
  const load = () => {
    started.push(key);
    return sleep(systemClock, 60_000).then(() => result);
  };
  return { key, size: 10, load };
}

beforeEach(() => {
  vi.useFakeTimers();
  cache = new DownloadCache(systemClock, 40);
  started = [];
});
afterEach(() => void vi.useRealTimers());

test('a slow download is started once, however often it is requested', async () => {
  for (let second = 0; second < 60; second++) {
    expect(cache.get(download('a'))).toEqual(pending);
    cache.dropIdle();
    await vi.advanceTimersByTimeAsync(1000);
  }
  expect([cache.get(download('a')), started]).toEqual([ok('a'), ['a']]);
  await vi.advanceTimersByTimeAsync(30_000);
  cache.dropIdle();
  expect(cache.size).toBe(0);
});

test('a reader waits for space in a full cache until a value is consumed or has had its turn', async () => {
  for (const key of 'abcde') cache.get(download(key));
  await vi.advanceTimersByTimeAsync(60_000);
  cache.markConsumed('c');
  for (const key of 'ef') cache.get(download(key));
  expect([started.join(''), cache.get(download('a'))]).toEqual(['abcde', ok('a')]);
  await vi.advanceTimersByTimeAsync(5000);
  cache.get(download('f'));
  expect([started.join(''), cache.get(download('a')), cache.size]).toEqual(['abcdef', ok('a'), 40]);
});

test('readers that keep using their values lose them only after 30 seconds', async () => {
  const readForSeconds = async (count: number) => {
    for (let second = 0; second < count; second++) {
      for (const key of 'abcde') cache.get(download(key));
      await vi.advanceTimersByTimeAsync(1000);
    }
    return started.join('');
  };
  expect([await readForSeconds(60 + 30), await readForSeconds(1)]).toEqual(['abcd', 'abcde']);
});

test('read-ahead leaves space for a new reader', () => {
  for (const key of 'abcd') cache.prefetch(download(key));
  cache.get(download('x'));
  expect(started.join('')).toBe('abcx');
});

test('a failure is reported until a later attempt has succeeded', async () => {
  const failure = failed<Failure>({ error: 'remote-storage-failed' });
  cache.get(download('a', failure));
  await vi.advanceTimersByTimeAsync(60_000);
  expect([cache.get(download('a')), started.length]).toEqual([failure, 1]);
  await vi.advanceTimersByTimeAsync(1000);
  expect([cache.get(download('a')), started.length]).toEqual([failure, 2]);
  await vi.advanceTimersByTimeAsync(60_000);
  expect(cache.get(download('a'))).toEqual(ok('a'));
});
