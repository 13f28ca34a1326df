import type { TopicId } from '@millrace/protocol/ids';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { groupDefaults } from '../../../../ts/coordinator/groups/machine/settings.js';
import { decodeRecord } from '../../../../ts/coordinator/groups/records/record.js';
import type { CommitRequest } from '../../../../ts/model/groups/group-requests.js';
import { flushMicrotasks, type Harness, loadedHarness } from './harness.js';
import type { MemoryLog } from './memory-log.js';
import { errorOf, expectOk } from './scenario.js';

// Offsets that are committed in transactions. The group is `g` and the topic is `orders`.

function send(harness: Harness, producerId: number, offset: number, overrides: Partial<CommitRequest> = {}, partition = 0) {
  const topics = [{ topic: 'orders', partitions: [{ partition, offset, metadata: '' }] }];
  const member = { groupId: 'g', memberId: '', generationId: -1, supportsGroupIdNotFound: false };
  return harness.send('commit', { ...member, topics, producer: { producerId, producerEpoch: 0 }, ...overrides });
}

async function commitIn(harness: Harness, ...request: Parameters<typeof send> extends [Harness, ...infer Rest] ? Rest : never) {
  harness.log.verified.add(request[0]);
  const pending = send(harness, ...request);
  await settle(harness);
  return pending;
}

async function settle(harness: Harness): Promise<void> {
  harness.log.settle();
  await flushMicrotasks();
}

async function end(harness: Harness, producerId: number, isCommit: boolean): Promise<void> {
  harness.log.mark(producerId, isCommit);
  await settle(harness);
}

async function restart(harness: Harness): Promise<void> {
  harness.restart();
  await flushMicrotasks();
}

/** The offset of a partition as a plain fetch and as a stable fetch report it. */
async function offsetsOf(harness: Harness, partition = 0) {
  const topics = [{ topic: 'orders', partitions: [partition] }];
  const pending = [false, true].map((requiresStable) => harness.send('fetchOffsets', { groupId: 'g', topics, requiresStable }));
  await settle(harness);
  const found = pending.map((each) => expectOk(each).topics[0]?.partitions[0]);
  return found.map((each) => (each?.isUnstable === true ? 'unstable' : each?.committed?.offset));
}

test.each([true, false])('an offset is unstable until its marker (commit: %s), also across restarts', async (isCommit) => {
  const harness = await loadedHarness();
  harness.commit('g', 1);
  expect(errorOf(await commitIn(harness, 7, 2))).toBe('none');
  expect(await offsetsOf(harness)).toEqual([1, 'unstable']);
  await restart(harness);
  await end(harness, 8, true);
  expect(await offsetsOf(harness)).toEqual([1, 'unstable']);
  await end(harness, 7, isCommit);
  const expected = isCommit ? [2, 2] : [1, 1];
  expect(await offsetsOf(harness)).toEqual(expected);
  await restart(harness);
  expect(await offsetsOf(harness)).toEqual(expected);
});

test('a transactional commit that repeats a partition stores only its last offset', async () => {
  const harness = await loadedHarness();
  const topic = () => ({ topic: 'orders', partitions: [2, 3, 4].map((offset) => ({ partition: 0, offset, metadata: '' })) });
  const { topics } = expectOk(await commitIn(harness, 7, 0, { topics: [topic(), topic()] }));
  expect(topics.flatMap((each) => each.partitions.map(({ error }) => error))).toEqual(new Array(6).fill(undefined));
  expect(harness.log.records).toHaveLength(1);
  await end(harness, 7, true);
  expect(await offsetsOf(harness)).toEqual([4, 4]);
});

test('a stable fetch of all offsets reports a partition whose first offset is pending, and an abort leaves no group', async () => {
  const harness = await loadedHarness();
  await commitIn(harness, 7, 2);
  const all = [false, true].map((requiresStable) =>
    harness.send('fetchOffsets', { groupId: 'g', topics: undefined, requiresStable }),
  );
  await settle(harness);
  expect(all.map((each) => expectOk(each).topics)).toMatchObject([[], [{ partitions: [{ partition: 0, isUnstable: true }] }]]);
  await end(harness, 7, false);
  expect(harness.groupsCount).toBe(0);
});

test('a commit that its marker overtakes fails, leaves nothing pending and does not disturb other requests', async () => {
  const harness = await loadedHarness();
  await commitIn(harness, 7, 1);
  const [late, other] = [send(harness, 7, 2), harness.commit('g', 5, 1)];
  harness.log.mark(7, true, 0);
  await settle(harness);
  expect([errorOf(late), errorOf(other), harness.problems]).toEqual(['no-transaction', 'none', []]);
  expect(await offsetsOf(harness)).toEqual([1, 1]);
});

test('a former member is fenced by generation, member ID and instance ID, but a commit without a member is accepted', async () => {
  const harness = await loadedHarness();
  const joined = harness.join('g', { instanceId: 'i' });
  await settle(harness);
  const { memberId, generationId } = expectOk(joined);
  const claims: readonly Partial<CommitRequest>[] = [
    { memberId, generationId: generationId + 1 },
    { memberId: 'other', generationId },
    { memberId: 'other', generationId, instanceId: 'i' },
    { groupId: 'missing', memberId, generationId },
  ];
  const errors = [];
  for (const claim of claims) errors.push(errorOf(await commitIn(harness, 7, 1, claim)));
  expect(errors).toEqual(['illegal-generation', 'unknown-member-id', 'fenced-instance-id', 'illegal-generation']);
  expect(await offsetsOf(harness)).toEqual([undefined, undefined]);
  // The group is still completing its rebalance, in which a plain commit fails.
  expect(errorOf(await commitIn(harness, 7, 1, { memberId, generationId, instanceId: 'i' }))).toBe('none');
  expect(errorOf(await commitIn(harness, 7, 2))).toBe('none');
});

test('neither an offset nor its group expires while a transaction is pending', async () => {
  const harness = await loadedHarness({ sweepIntervalMs: groupDefaults.offsetsRetentionMs });
  harness.commit('g', 1);
  harness.commit('g', 1, 1);
  await commitIn(harness, 7, 2);
  harness.clock.advance(2 * groupDefaults.offsetsRetentionMs);
  expect([await offsetsOf(harness), await offsetsOf(harness, 1)]).toEqual([
    [1, 'unstable'],
    [undefined, undefined],
  ]);
  await end(harness, 7, true);
  expect(await offsetsOf(harness)).toEqual([2, 2]);
});

const [oldId, newId] = ['1'.repeat(32), '2'.repeat(32)] as [TopicId, TopicId];
const inTopic = (topicId: TopicId, offset: number) => ({
  topics: [{ topic: 'orders', topicId, partitions: [{ partition: 0, offset, metadata: '' }] }],
});

test.each<[string, (harness: Harness) => unknown]>([
  ['the offset', (harness) => harness.send('deleteOffsets', { groupId: 'g', topics: [{ topic: 'orders', partitions: [0] }] })],
  ['the group', (harness) => harness.send('deleteGroup', { groupId: 'g' })],
  ['the topic', (harness) => harness.runtime.forgetTopic('orders', oldId)],
])('deleting %s also deletes a pending offset, which its marker does not bring back', async (_, remove) => {
  const harness = await loadedHarness();
  await commitIn(harness, 7, 2, inTopic(oldId, 2));
  remove(harness);
  await end(harness, 7, true);
  expect(await offsetsOf(harness)).toEqual([undefined, undefined]);
  await restart(harness);
  expect([await offsetsOf(harness), harness.groupsCount]).toEqual([[undefined, undefined], 0]);
});

test('deleting a topic keeps a pending offset for the new topic of that name', async () => {
  const harness = await loadedHarness();
  await commitIn(harness, 7, 2, inTopic(oldId, 2));
  await end(harness, 7, true);
  await commitIn(harness, 7, 1, inTopic(newId, 1));
  harness.runtime.forgetTopic('orders', oldId);
  await end(harness, 7, true);
  expect(await offsetsOf(harness)).toEqual([1, 1]);
});

test('pending offsets count towards the limits on offsets and on memory, until their markers', async () => {
  const harness = await loadedHarness({ group: { ...groupDefaults, offsetsMax: 2 } });
  const errors = [];
  for (const producerId of [1, 1, 2, 3])
    errors.push(expectOk(await commitIn(harness, producerId, 5)).topics[0]?.partitions[0]?.error);
  expect(errors).toEqual([undefined, undefined, undefined, 'invalid-commit-offset-size']);

  const small = await loadedHarness({ sizeMax: 2_000 });
  for (let producerId = 0; producerId < 10; producerId++) await commitIn(small, producerId, 5);
  expect(errorOf(await commitIn(small, 10, 5))).toBe('policy-violation');
  for (let producerId = 0; producerId < 10; producerId++) await end(small, producerId, false);
  expect(errorOf(await commitIn(small, 10, 5))).toBe('none');
});

/** The plain model: the last record in the log that is not aborted or open decides, and an open one after it may yet. */
function expectedOf({ history }: MemoryLog, partition: number) {
  let [committed, isUnstable] = [undefined as number | undefined, false];
  for (const [at, entry] of history.entries()) {
    if ('isCommit' in entry) continue;
    const record = decodeRecord(entry);
    if (!record.ok || record.value?.kind !== 'offset' || record.value.partition !== partition) continue;
    const marker = history.slice(at).find((each) => 'isCommit' in each && each.producerId === entry.producerId);
    if (entry.producerId !== undefined && marker === undefined) isUnstable = true;
    else if (marker === undefined || ('isCommit' in marker && marker.isCommit))
      [committed, isUnstable] = [record.value.committed?.offset, false];
  }
  return [committed, isUnstable ? 'unstable' : committed];
}

test('in any order of commits, markers, deletions, compaction and crashes, the last committed record in the log wins', async () => {
  const steps = fc.array(fc.tuple(fc.nat(15), fc.nat(2), fc.nat(1), fc.nat(4)), { maxLength: 60, size: 'max' });
  const property = fc.property(steps, async (all) => {
    // Every record is an append of its own, so a marker can come between those of one request.
    const harness = await loadedHarness({ appendSizeMax: 1 });
    const { log } = harness;
    const check = async () => {
      for (const partition of [0, 1]) {
        await settle(harness);
        expect(await offsetsOf(harness, partition)).toEqual(expectedOf(log, partition));
      }
    };
    for (const [value, [kind, producerId, partition, amount]] of all.entries()) {
      const both = {
        topics: [{ topic: 'orders', partitions: [0, 1].map((each) => ({ partition: each, offset: value, metadata: '' })) }],
      };
      if (kind < 5 && amount > 0) log.verified.add(producerId);
      if (kind < 5) send(harness, producerId, kind === 0 ? -1 : value, kind === 1 ? both : {}, partition);
      else if (kind < 8) log.mark(producerId, kind < 7, amount);
      else if (kind === 8) harness.commit('g', amount === 0 ? -1 : value, partition);
      else if (kind === 9 && amount === 0) harness.send('deleteGroup', { groupId: 'g' });
      else if (kind < 13) log.settle(amount);
      else if (kind === 13) log.compact();
      else if (kind === 14) await check();
      else {
        log.cutPower(amount);
        await restart(harness);
      }
    }
    await check();
    log.compact();
    await restart(harness);
    await check();
  });
  await fc.assert(property, { numRuns: 300 });
});
