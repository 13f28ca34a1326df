import type { Failure } from '@millrace/protocol/errors';
import type { TopicId } from '@millrace/protocol/ids';
import { expect, test } from 'vitest';
import { GroupRouting } from '../../../ts/gateway/operations/group-routing.js';
import type { Groups } from '../../../ts/gateway/operations/groups.js';
import { LeaderWaits } from '../../../ts/gateway/partitions/leader-waits.js';
import type { Leaders } from '../../../ts/gateway/partitions/leaders.js';
import { RemoteShard } from '../../../ts/gateway/proxy/remote-shard.js';
import { Deadlines } from '../../../ts/gateway/requests/deadlines.js';
import type { OperationCall } from '../../../ts/model/groups/group-calls.js';
import { ManualClock } from '../../support/gateway/memory-cluster.js';

// The limits on a gateway's calls to group coordinators. connections.test.ts has the malformed calls.

const noBatches = new Uint8Array(0);
const callOf = (operation: OperationCall['operation'], groupId = 'g'): OperationCall => ({
  method: 'groupOperation',
  operation,
  request: { groupId, memberId: 'm', memberEpoch: 1, waitMs: 1, clientId: 'c', clientHost: '/h' },
});

function connectedShard() {
  // Only appends use the link.
  const shard = new RemoteShard(undefined as never);
  const window = { callsMax: 8, appendSizeMax: 1000, readSizeMax: 1000, batchSizeMax: 1000 };
  const connect = () => shard.onConnected({ window, send: () => undefined });
  /** Returns `sent`, or the error with which the call failed at once. */
  const start = async (...call: Parameters<typeof callOf>) => {
    let outcome = 'sent';
    const status = shard.forward(1, callOf(...call), (result) => {
      if (!result.ok) outcome = result.error.error;
    });
    await Promise.resolve();
    return status === 'accepted' ? outcome : status;
  };
  shard.addTarget(1, { topicId: '1'.repeat(32) as TopicId, partition: 0, leaderEpoch: 0 });
  connect();
  return { shard, connect, start };
}

test('a call that would make the other node close the shared connection is not sent', async () => {
  expect(await connectedShard().start('overview', '\ud800')).toBe('invalid-request');
});

test("long polls take at most a quarter of a connection's calls, so that heartbeats still pass", async () => {
  const { shard, connect, start } = connectedShard();
  const poll = () => start('awaitChange');
  expect([await poll(), await poll(), await poll(), await start('consumerHeartbeat')]).toEqual([
    'sent',
    'sent',
    'limit-exceeded',
    'sent',
  ]);
  shard.onMessage({ kind: 'result', id: 1, value: { ok: true, value: { isChanged: true } } }, noBatches);
  expect([await poll(), await poll()]).toEqual(['sent', 'limit-exceeded']);
  shard.onDisconnected();
  connect();
  expect([await poll(), await poll(), await poll()]).toEqual(['sent', 'sent', 'limit-exceeded']);
});

test.each([
  [{ ok: true, value: { isChanged: false } }, true],
  [{ ok: false, error: { error: 'unknown-member-id' } }, true],
  [{ ok: true, value: { isChanged: 1 } }, false],
  [{ ok: true }, false],
  [{ ok: false, error: { error: 'toString' } }, false],
  [null, false],
])('the result %j of a long poll is accepted: %s', (value, isAccepted) => {
  const { shard, start } = connectedShard();
  void start('awaitChange');
  expect(shard.onMessage({ kind: 'result', id: 1, value }, noBatches)).toBe(isAccepted);
});

test('large requests that wait for a coordinator share a memory budget, which does not hold up small ones', () => {
  const waiting: (() => void)[] = [];
  const prepare = (done: (failure: Failure) => void) => waiting.push(() => done({ error: 'timed-out' }));
  const groups = { prepare, routeOf: () => undefined };
  const routing = new GroupRouting({} as Leaders, groups as unknown as Groups);
  const errors: string[] = [];
  const fetch = (size: number) => {
    const request = { groupId: 'g', topics: [{ topic: 'x'.repeat(size) }] };
    routing.follow(
      { method: 'fetchOffsets', request },
      () => expect.unreachable(),
      (result) => result.ok || errors.push(result.error.error),
    );
  };
  for (let count = 0; count < 17; count++) fetch(1_000_000);
  fetch(100);
  expect([waiting.length, errors]).toEqual([17, ['overloaded']]);
  waiting.shift()?.();
  fetch(1_000_000);
  expect([waiting.length, errors]).toEqual([17, ['overloaded', 'coordinator-not-available']]);
});

test('a call waits for the offsets topic if another node has just created it', () => {
  const reads = new LeaderWaits(new Deadlines(new ManualClock()), 1 << 20);
  const outcomes: unknown[] = [];
  const leaders = { reads, withLeader: (request: unknown) => outcomes.push(request) };
  let route: { readonly partition: number } | undefined;
  const groups = { prepare: (done: () => void) => done(), routeOf: () => route };
  const routing = new GroupRouting(leaders as unknown as Leaders, groups as unknown as Groups);
  routing.forward('overview', { groupId: 'g' }, (response) => outcomes.push(response));
  expect(outcomes).toEqual([]);
  route = { partition: 3 };
  reads.wake();
  expect(outcomes).toMatchObject([{ topic: '__consumer_offsets', partition: 3 }]);
});
