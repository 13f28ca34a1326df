import { offset } from '@millrace/protocol/offset';
import { describe, expect, test, vi } from 'vitest';
import { reviewIntervalMs } from '../../../../ts/gateway/share/share-partition.js';
import { hostLimitsWithin } from '../../../../ts/gateway/share/share-partitions.js';
import { storeMarker, storeValues } from '../../../support/gateway/transactional-batches.js';
import { deliveriesIn, groupId, World } from './world.js';

/** A world whose partition 0 has one batch per string, with one record per letter. */
async function worldWith(batches: readonly string[], ...options: Parameters<typeof World.start>): Promise<World> {
  const world = await World.start(...options);
  for (const letters of batches) append(world, letters);
  return world;
}

const append = (world: World, letters: string, partition = 0) => storeValues(world.leader.shard, partition, [...letters]);

async function storedOffsets(world: World) {
  const described = await world.ask('describeShareOffsets', { groupId });
  return described?.ok ? described.value.map(({ startOffset, finishedCount }) => [startOffset, finishedCount]) : described;
}

describe('acknowledgements', () => {
  test('each record goes to one member, and only released ones are delivered again', async () => {
    const world = await worldWith(['abc', 'de']);
    expect(await world.fetch('one', { recordsMax: 4 })).toEqual(['a/1', 'b/1', 'c/1', 'd/1']);
    expect(await world.fetch('two')).toEqual(['e/1']);
    for (const [at, type] of (['accept', 'release', 'reject'] as const).entries())
      expect(await world.acknowledge('one', at, at, type)).toBe('ok');
    expect(await world.fetch('two')).toEqual(['b/2']);
    expect(await storedOffsets(world)).toEqual([[1, 1]]);
  });

  test('a range with one offset of another member changes nothing', async () => {
    const world = await worldWith(['ab']);
    await world.fetch('one', { recordsMax: 1 });
    await world.fetch('two');
    expect(await world.acknowledge('one', 0, 1, 'accept')).toBe('invalid-record-state');
    expect(await world.acknowledge('one', 1, 0, 'accept')).toBe('invalid-request');
    expect(await world.acknowledge('one', 0, 0, 'accept')).toBe('ok');
  });

  test('none succeeds before it is durable, and those that arrive during a write share the next', async () => {
    const world = await worldWith(['abcd']);
    await world.fetch('one');
    const { appends } = world.coordinator.log;
    world.isDiskHeld = true;
    const pending = [0, 1, 2, 3].map((at) => world.startAcknowledge('one', at, at, 'accept'));
    await world.settle();
    expect(pending).toEqual([{}, {}, {}, {}]);
    world.isDiskHeld = false;
    await world.settle();
    expect(pending.map(({ value }) => value)).toEqual(['ok', 'ok', 'ok', 'ok']);
    expect(world.coordinator.log.appends - appends).toBe(2);
  });

  test('one whose write has failed is written by the next review', async () => {
    const world = await worldWith(['a']);
    await world.fetch('one');
    const pending = world.startAcknowledge('one', 0, 0, 'accept');
    world.calls.pop()?.timeOut();
    expect([pending.value, await storedOffsets(world)]).toEqual(['coordinator-not-available', [[0, 0]]]);
    await world.advance(reviewIntervalMs + 100);
    expect(await storedOffsets(world)).toEqual([[1, 0]]);
  });
});

describe('locks', () => {
  const config = { shareRecordLockDurationMs: 1000, shareDeliveryCountLimit: 2 };

  test('an expired lock wakes a waiting member, rejects its former holder, and ends at the delivery limit', async () => {
    const world = await worldWith(['a'], config);
    await world.fetch('one');
    const waiting = world.startFetch('two', { waitMs: 5000 });
    await world.advance(999);
    expect(waiting.value).toBeUndefined();
    await world.advance(50);
    expect(deliveriesIn(waiting.value ?? [])).toEqual(['a/2']);
    expect(await world.acknowledge('one', 0, 0, 'accept')).toBe('invalid-record-state');
    await world.advance(1050);
    expect([await world.fetch('one'), await storedOffsets(world)]).toEqual([[], [[1, 0]]]);
  });

  test('a renewed lock lasts for another timeout, unless the group forbids renewing', async () => {
    const world = await worldWith(['ab'], config);
    await world.fetch('one');
    await world.advance(900);
    expect(await world.acknowledge('one', 0, 0, 'renew')).toBe('ok');
    await world.advance(900);
    expect(await world.fetch('two')).toEqual(['b/2']);
    world.config = { ...world.config, shareRenewAcknowledgeEnable: false };
    expect(await world.acknowledge('one', 0, 0, 'renew')).toBe('invalid-record-state');
    await world.advance(150);
    expect(await world.fetch('two')).toEqual(['a/2']);
  });

  test('a member that waits for a full window continues once another acknowledges', async () => {
    const world = await worldWith(['abc'], { sharePartitionMaxRecordLocks: 2 });
    expect(await world.fetch('one')).toEqual(['a/1', 'b/1']);
    const waiting = world.startFetch('two');
    await world.settle();
    await world.acknowledge('one', 1, 1, 'accept');
    expect(deliveriesIn(waiting.value ?? [])).toEqual(['c/1']);
  });
});

describe('fetches', () => {
  test('waiting members get new records in turn, and a fetch that has ended gets none', async () => {
    const world = await worldWith([]);
    const fetches = [];
    for (const memberId of ['gone', 'one', 'two']) {
      fetches.push(world.startFetch(memberId));
      await world.settle();
    }
    fetches[0]?.stop();
    for (const letter of 'ab') {
      append(world, letter);
      await world.advance(60, 20);
    }
    expect(fetches.map(({ value }) => value && deliveriesIn(value))).toEqual([[], ['a/1'], ['b/1']]);
  });

  test('a partition that always has records does not starve another', async () => {
    const world = await worldWith(['a'.repeat(50)], {}, 2);
    append(world, 'b'.repeat(50), 1);
    const seen = new Set<string>();
    for (let round = 0; round < 5; round++)
      for (const memberId of ['one', 'two']) seen.add(`${memberId} ${await world.fetch(memberId, { recordsMax: 1 })}`);
    expect([...seen].sort()).toEqual(['one a/1', 'one b/1', 'two a/1', 'two b/1']);
  });

  test.for([
    ['read_committed', ['b/1', 'c/1']],
    ['read_uncommitted', ['a/1', 'b/1', 'c/1', 'd/1']],
  ] as const)('with %s, markers are never delivered', async ([shareIsolationLevel, expected]) => {
    const world = await worldWith([], { shareIsolationLevel });
    const { shard } = world.leader;
    storeValues(shard, 0, ['a'], { producerId: 1 });
    storeValues(shard, 0, ['b'], { producerId: 2 });
    storeMarker(shard, 0, 1, false);
    storeMarker(shard, 0, 2, true);
    append(world, 'c');
    storeValues(shard, 0, ['d'], { producerId: 1 });
    expect(await world.fetch('one')).toEqual(expected);
  });

  test('records that retention or compaction has removed are skipped', async () => {
    const world = await worldWith(['ab', 'c', 'd', 'e']);
    await world.fetch('one', { recordsMax: 1 });
    await world.acknowledge('one', 0, 0, 'release');
    const log = world.leader.shard.partition(0);
    Object.assign(log, { logStart: 2, batches: log.batches.filter(({ base }) => base === 2 || base === 4) });
    expect(await world.fetch('one')).toEqual(['c/1', 'e/1']);
    await world.acknowledge('one', 2, 2, 'accept');
    expect(await storedOffsets(world)).toEqual([[4, 0]]);
  });

  test('a missing group is reported at the end of the wait, and gets no state', async () => {
    const world = await worldWith(['a']);
    const fetch = world.startFetch('one', { groupId: 'missing', waitMs: 100 });
    await world.advance(140, 10);
    expect(deliveriesIn(fetch.value ?? [])).toEqual(['group-id-not-found']);
    expect(world.coordinator.groupsCount).toBe(1);
  });

  test('an unused share partition closes, and then has no timer and no watch', async () => {
    const world = await worldWith(['a']);
    const { timers } = world.coordinator.clock;
    await world.fetch('one');
    await world.acknowledge('one', 0, 0, 'accept');
    await world.advance(3 * reviewIntervalMs, 1000);
    const { host, shard } = world.leader;
    expect([host.count, shard.partition(0).watcher, world.coordinator.clock.timers]).toEqual([0, undefined, timers]);
    append(world, 'b');
    expect(await world.fetch('one')).toEqual(['b/1']);
  });
});

describe('the start offset', () => {
  test('`latest` is stored at once, so a failover skips nothing that came later', async () => {
    const world = await worldWith(['a'], { shareAutoOffsetReset: { kind: 'latest' } });
    expect(await world.fetch('one')).toEqual([]);
    append(world, 'b');
    world.elect();
    expect(await world.fetch('one')).toEqual(['b/1']);
  });

  test('`by_duration` starts at the first record that is recent enough', async () => {
    const world = await worldWith(['a', 'b', 'c']);
    const durationMs = world.coordinator.clock.wallMs() - 1;
    world.config = { ...world.config, shareAutoOffsetReset: { kind: 'by_duration', durationMs } };
    expect(await world.fetch('one')).toEqual(['b/1', 'c/1']);
  });

  test.for(['alterShareOffsets', 'deleteGroup'] as const)(
    'after %s, a new member gets nothing from the old state',
    async (operation) => {
      const world = await worldWith(['abc']);
      await world.fetch('one', { recordsMax: 2 });
      await world.acknowledge('one', 0, 0, 'accept');
      await world.advance(1);
      const start = { topic: 't', topicId: world.leader.topicId, partition: 0, startOffset: offset(0) };
      if (operation === 'deleteGroup') await world.ask('deleteGroup', { groupId });
      await world.ask('alterShareOffsets', { groupId, offsets: operation === 'deleteGroup' ? [] : [start] });
      expect(await world.fetch('two')).toEqual(['a/1', 'b/1', 'c/1']);
      expect(await world.acknowledge('one', 1, 1, 'accept')).toBe('invalid-record-state');
    },
  );
});

describe('a new leader', () => {
  test('delivers again what was locked or released, and fences its predecessor', async () => {
    const world = await worldWith(['abcd']);
    const former = world.leader;
    await world.fetch('one');
    await world.acknowledge('one', 0, 0, 'release');
    await world.acknowledge('one', 1, 2, 'accept');
    world.elect();
    expect(await world.fetch('two')).toEqual(['a/2', 'd/1']);
    expect(await world.acknowledge('one', 3, 3, 'accept', former)).toBe('invalid-record-state');
    expect(await world.fetch('one', {}, former)).toEqual(['not-leader']);
    expect(await world.acknowledge('two', 3, 3, 'accept')).toBe('ok');
  });

  test('after an unclean election, delivers the records that reuse finished offsets', async () => {
    const world = await worldWith(['a', 'bc']);
    await world.fetch('one');
    await world.acknowledge('one', 0, 1, 'accept');
    world.elect(1);
    append(world, 'xyz');
    expect(await world.fetch('one')).toEqual(['x/1', 'y/1', 'z/1']);
  });

  test('ends a waiting fetch on the former leader', async () => {
    const world = await worldWith([]);
    const waiting = world.startFetch('one');
    await world.settle();
    world.leader.cluster.changePartition('t', 0, { leader: 2, leaderEpoch: 2, handle: -1 });
    await world.settle();
    expect(deliveriesIn(waiting.value ?? [])).toEqual(['not-leader']);
  });
});

describe('limits', () => {
  const roomy = { partitionsMax: 100, membersMax: 100, waitsCostMax: 1000 };

  test.for([
    ['members', { membersMax: 1 }, { groupId }],
    ['share partitions', { partitionsMax: 1 }, { groupId: 'other' }],
  ] as const)('at the limit of %s, a newcomer gets nothing until an idle member is forgotten', async ([, limit, newcomer]) => {
    const world = await worldWith(['abc'], {}, 1, { host: { ...roomy, ...limit } });
    await world.ask('alterShareOffsets', { groupId: 'other', offsets: [] });
    expect(await world.fetch('one', { recordsMax: 1 })).toEqual(['a/1']);
    expect(await world.fetch('two', newcomer)).toEqual([]);
    expect(world.leader.logged).toEqual([expect.stringContaining('raise --memory')]);
    expect(await world.fetch('one', { recordsMax: 1 })).toEqual(['b/1']);
    await world.acknowledge('one', 0, 1, 'accept');
    await world.advance(3 * reviewIntervalMs, 1000);
    expect(await world.fetch('two', newcomer)).toContain('c/1');
  });

  test('share partitions stay within their memory budget, and fewer fit if the group ID is long', async () => {
    const world = await worldWith([], {}, 100, { host: hostLimitsWithin(200 << 10) });
    world.isDiskHeld = true;
    const longId = 'g'.repeat(4000);
    await world.fetch('one', { groupId: longId });
    expect(world.leader.host.count).toBe(10);
    await world.advance(1000, 100);
    await world.fetch('one');
    expect(world.leader.host.count).toBe(40);
  });

  test('a fetch of many partitions loads a few of them at a time, and reaches the last', async () => {
    const world = await worldWith([], {}, 500);
    append(world, 'z', 499);
    world.isDiskHeld = true;
    const forward = vi.spyOn(world.store, 'forward');
    const fetch = world.startFetch('one');
    await world.settle();
    expect(forward.mock.calls.filter(([operation]) => operation === 'openShareState')).toHaveLength(64);
    world.isDiskHeld = false;
    await world.settle();
    expect(deliveriesIn(fetch.value ?? [])).toEqual(['z/1']);
  });

  test('abandoned waits are limited, and a fetch beyond the limit polls instead', async () => {
    const world = await worldWith([], {}, 1, { host: { ...roomy, waitsCostMax: 20 } });
    const outcomes: unknown[] = [];
    const wait = (memberId: string) => {
      const request = { groupId, memberId, partitions: [{ topicId: world.leader.topicId, partition: 0 }], waitMs: 2 ** 52 };
      world.leader.host.send({ operation: 'wait', request }, (each) => outcomes.push(each.ok ? each.value : each.error.error));
    };
    for (const memberId of 'abc') wait(memberId);
    await world.advance(31_000, 1000);
    for (const memberId of 'de') wait(memberId);
    expect(outcomes).toEqual(['overloaded', false, false]);
    const polling = world.startFetch('one');
    await world.settle();
    append(world, 'a');
    await world.advance(200, 10);
    expect(deliveriesIn(polling.value ?? [])).toEqual(['a/1']);
  });

  test('a full coordinator rejects a state that grows, and the leader returns to the stored one', async () => {
    const world = await worldWith(['a'.repeat(400)], {}, 1, { coordinator: { sizeMax: 2000 } });
    await world.fetch('one', { recordsMax: 400 });
    let [at, outcome]: [number, string | undefined] = [-1, 'ok'];
    while (outcome === 'ok' && at < 399) {
      at += 2;
      outcome = await world.acknowledge('one', at, at, 'accept');
    }
    expect(outcome).toBe('limit-exceeded');
    await world.advance(300, 20);
    expect(await world.fetch('one', { recordsMax: 400 })).toHaveLength(400 - (at - 1) / 2);
    expect(await world.acknowledge('one', 0, 0, 'accept')).toBe('ok');
  });
});

test('an exception closes only its share partition, which starts again from the stored state', async () => {
  const world = await worldWith(['ab']);
  const logged: object[] = [];
  world.onException = (fields) => logged.push(fields);
  world.onRecords = (event) => event === 'accepted' && JSON.parse('');
  await world.fetch('one');
  expect(await world.acknowledge('one', 0, 0, 'accept')).toBe('internal');
  expect(logged).toEqual([{ operation: 'acknowledge', group: groupId, topic: 't', partition: 0 }]);
  await world.advance(1_000);
  expect(await world.fetch('one')).toEqual(['a/1', 'b/1']);
});
