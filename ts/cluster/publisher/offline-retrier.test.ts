import type { Failure } from '@millrace/protocol/errors';
import type { PartitionName, TopicId } from '@millrace/protocol/ids';
import { expect, test } from 'vitest';
import type { HostResult } from '../../model/assignment.js';
import { OfflinePartitionRetrier } from './offline-retrier.js';

const topicId = '0'.repeat(32) as TopicId;

class Fixture {
  now = 0;
  readonly attempts: { readonly at: number; readonly names: readonly PartitionName[] }[] = [];
  /** The failure that the shard reports, or `undefined` for success. */
  outcome: Failure | undefined = { error: 'disk-full' };
  #timer: { readonly at: number; readonly callback: () => void } | undefined;
  readonly retrier = new OfflinePartitionRetrier(
    {
      monotonicMs: () => this.now,
      wallMs: () => this.now,
      after: (delayMs, callback) => {
        this.#timer = { at: this.now + delayMs, callback };
        return () => {
          this.#timer = undefined;
        };
      },
    },
    (names) => {
      this.attempts.push({ at: this.now, names });
      for (const name of names) this.report(name);
    },
  );

  report(name: PartitionName): void {
    const { outcome } = this;
    const result: HostResult = outcome === undefined ? { ...name, handle: 1 } : { ...name, failure: outcome };
    this.retrier.track(result);
  }

  advance(ms: number): void {
    const end = this.now + ms;
    for (let timer = this.#timer; timer !== undefined && timer.at <= end; timer = this.#timer) {
      this.now = timer.at;
      this.#timer = undefined;
      timer.callback();
    }
    this.now = end;
  }
}

const times = ({ attempts }: Fixture) => attempts.map(({ at }) => at);

test('retries partitions that ran out of disk space with exponential backoff until they succeed', () => {
  const fixture = new Fixture();
  fixture.report({ topicId, partition: 0 });
  fixture.report({ topicId, partition: 3 });
  fixture.advance(300_000);
  expect(times(fixture).slice(0, 7)).toEqual([1000, 2000, 4000, 8000, 16_000, 32_000, 64_000]);
  expect(times(fixture).slice(7)).toEqual([124_000, 184_000, 244_000]);
  expect(fixture.attempts[4]?.names).toEqual([
    { topicId, partition: 0 },
    { topicId, partition: 3 },
  ]);
  fixture.outcome = undefined;
  fixture.advance(60_000);
  expect(times(fixture).at(-1)).toBe(304_000);
  fixture.advance(300_000);
  expect(fixture.attempts).toHaveLength(11);
});

test('retries immediately when disk space returns, at most once a second', () => {
  const fixture = new Fixture();
  fixture.report({ topicId, partition: 0 });
  fixture.advance(20_000);
  const before = fixture.attempts.length;
  fixture.retrier.onDiskSpaceAvailable();
  fixture.retrier.onDiskSpaceAvailable();
  expect(times(fixture).slice(before)).toEqual([20_000]);
  fixture.outcome = undefined;
  fixture.advance(1000);
  fixture.retrier.onDiskSpaceAvailable();
  fixture.retrier.onDiskSpaceAvailable();
  fixture.advance(300_000);
  expect(times(fixture).slice(before)).toEqual([20_000, 21_000]);
});

test('retries other transient failures, including failed changes to an existing partition', () => {
  const fixture = new Fixture();
  fixture.outcome = { error: 'storage-failed', retry: 'later' };
  fixture.report({ topicId, partition: 0 });
  fixture.retrier.track({ topicId, partition: 1, handle: 5, failure: { error: 'disk-full' } });
  fixture.advance(1000);
  expect(fixture.attempts[0]?.names).toEqual([
    { topicId, partition: 0 },
    { topicId, partition: 1 },
  ]);
});

test('does not retry permanent failures, or anything after stop', () => {
  const fixture = new Fixture();
  fixture.outcome = { error: 'storage-failed' };
  fixture.report({ topicId, partition: 0 });
  fixture.advance(300_000);
  fixture.retrier.onDiskSpaceAvailable();
  fixture.outcome = { error: 'disk-full' };
  fixture.report({ topicId, partition: 0 });
  fixture.retrier.stop();
  fixture.advance(300_000);
  expect(fixture.attempts).toEqual([]);
});
