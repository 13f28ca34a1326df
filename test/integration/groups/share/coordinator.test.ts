import type { TopicId } from '@millrace/protocol/ids';
import { offset } from '@millrace/protocol/offset';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { groupDefaults } from '../../../../ts/coordinator/groups/machine/settings.js';
import type { GroupOperation, GroupOperations } from '../../../../ts/model/groups/group-requests.js';
import type { ShareState } from '../../../../ts/model/groups/share-requests.js';
import { flushMicrotasks, Harness, loadedHarness } from '../coordinator/harness.js';

// The state of share partitions at the coordinator.

const groupId = 'queue';
const topicId = '1'.repeat(32) as TopicId;
const keyOf = (partition: number) => ({ groupId, topicId, partition });
const startAt = (partition: number, start: number) => ({ topic: 't', topicId, partition, startOffset: offset(start) });
const client = { clientId: 'c', clientHost: '/h' };

/** Offset `start` is unfinished, and the two after it are finished. */
const stateAt = (start: number): ShareState => ({
  nextOffset: offset(start + 3),
  unfinished: [{ first: offset(start), last: offset(start), deliveryCount: 2 }],
  leaderEpoch: 1,
});

async function withTopic(harness: Harness | Promise<Harness> = loadedHarness()): Promise<Harness> {
  (await harness).cluster.setTopic('t', 2, topicId);
  await flushMicrotasks();
  return harness;
}

/** Returns the response's value, or the name of its error. */
async function ask<V extends GroupOperation>(harness: Harness, operation: V, request: GroupOperations[V]['request']) {
  const pending = harness.send(operation, request);
  harness.log.settle();
  await flushMicrotasks();
  if (pending.response === undefined) throw new Error(`no response to ${operation}`);
  return pending.response.ok ? pending.response.value : pending.response.error.error;
}

/** Each partition's start offset and count of finished offsets. */
async function progressOf(harness: Harness) {
  const described = await ask(harness, 'describeShareOffsets', { groupId });
  return typeof described === 'string'
    ? described
    : described.map((each) => [each.partition, each.startOffset, each.finishedCount]);
}

test('a group with members, or of another type, cannot be reset or lose its offsets', async () => {
  const harness = await withTopic();
  await ask(harness, 'alterShareOffsets', { groupId, offsets: [startAt(0, 5)] });
  await ask(harness, 'shareHeartbeat', { groupId, memberId: 'm', memberEpoch: 0, ...client, topics: ['t'] });
  harness.commit('classic', 1);
  const { appends } = harness.log;
  for (const [id, error] of [
    [groupId, 'non-empty-group'],
    ['classic', 'group-id-not-found'],
  ] as const) {
    expect(await ask(harness, 'alterShareOffsets', { groupId: id, offsets: [startAt(0, 0)] })).toBe(error);
    expect(await ask(harness, 'deleteShareOffsets', { groupId: id, topicIds: [topicId] })).toBe(error);
  }
  expect(await ask(harness, 'openShareState', { ...keyOf(0), groupId: 'classic', leaderEpoch: 1 })).toBe('group-id-not-found');
  expect([harness.log.appends, await progressOf(harness)]).toEqual([appends, [[0, 5, 0]]]);
});

test('a deleted topic takes its state with it, and a late leader cannot open it again', async () => {
  const harness = await withTopic();
  await ask(harness, 'alterShareOffsets', { groupId, offsets: [startAt(0, 5)] });
  harness.cluster.deleteTopic('t');
  harness.runtime.forgetTopic('t', topicId);
  expect(await ask(harness, 'openShareState', { ...keyOf(0), leaderEpoch: 1 })).toBe('coordinator-not-available');
  expect([...harness.log.replay().groups].map(({ shares }) => shares.count)).toEqual([0]);
});

test('a group has a limited number of partitions', async () => {
  const harness = await withTopic(loadedHarness({ group: { ...groupDefaults, offsetsMax: 1 } }));
  expect(await ask(harness, 'alterShareOffsets', { groupId, offsets: [startAt(0, 5), startAt(1, 5)] })).toBe('policy-violation');
  expect(await progressOf(harness)).toBe('group-id-not-found');
  await ask(harness, 'alterShareOffsets', { groupId, offsets: [startAt(0, 5)] });
  expect(await ask(harness, 'openShareState', { ...keyOf(1), leaderEpoch: 1 })).toBe('policy-violation');
});

test('numbers and states that a record cannot hold are rejected, and nothing is written', async () => {
  const harness = await withTopic(loadedHarness({ group: { ...groupDefaults, groupSizeMax: 1000 } }));
  await ask(harness, 'alterShareOffsets', { groupId, offsets: [startAt(0, 5)] });
  const opened = await ask(harness, 'openShareState', { ...keyOf(0), leaderEpoch: 1 });
  const stateEpoch = typeof opened === 'string' ? 0 : opened.stateEpoch;
  const { appends } = harness.log;
  const range = (first: number, last: number, deliveryCount = 1) => ({ first: offset(first), last: offset(last), deliveryCount });
  const write = (state: Partial<ShareState>) =>
    ask(harness, 'writeShareState', {
      ...keyOf(0),
      stateEpoch,
      version: 1,
      state: { nextOffset: offset(2 ** 40), unfinished: [], ...state },
    });
  expect(await ask(harness, 'openShareState', { ...keyOf(0), leaderEpoch: 2 ** 31 })).toBe('invalid-request');
  expect(await write({ leaderEpoch: 2 ** 31 })).toBe('invalid-request');
  const invalid = [
    [range(0, 2 ** 31)],
    [range(0, 0, 2 ** 31)],
    [range(1, 0)],
    [range(0, 2), range(2, 3)],
    [range(2 ** 40, 2 ** 40)],
  ];
  for (const unfinished of invalid) expect(await write({ unfinished })).toBe('invalid-request');
  expect(await write({ unfinished: Array.from({ length: 100 }, (_, at) => range(2 * at, 2 * at)) })).toBe('policy-violation');
  expect([harness.log.appends, await progressOf(harness)]).toEqual([appends, [[0, 5, 0]]]);
});

test('a reset that repeats a partition writes one record, with the last offset', async () => {
  const harness = await withTopic();
  await ask(harness, 'alterShareOffsets', { groupId, offsets: [] });
  const { length } = harness.log.records;
  await ask(harness, 'alterShareOffsets', { groupId, offsets: [1, 2, 3].map((start) => startAt(0, start)) });
  expect([harness.log.records.length - length, await progressOf(harness)]).toEqual([1, [[0, 3, 0]]]);
});

test('the lag of a share group counts from its next offset, plus its unfinished records', async () => {
  const harness = await withTopic();
  await ask(harness, 'alterShareOffsets', { groupId, offsets: [startAt(1, 5)] });
  const opened = await ask(harness, 'openShareState', { ...keyOf(0), leaderEpoch: 1 });
  const reported = () => [...harness.runtime.commits()].map(({ group, topic, read }) => [group, topic, ...read().offsets]);
  expect(reported()).toEqual([['queue', 't', 1, 5]]);
  const stateEpoch = typeof opened === 'string' ? 0 : opened.stateEpoch;
  await ask(harness, 'writeShareState', { ...keyOf(0), stateEpoch, version: 1, state: stateAt(10) });
  expect(reported()).toEqual([['queue', 't', 1, 5, 0, 12]]);
});

interface ModelPartition {
  readonly leaderEpoch: number;
  /** The index of the open call whose caller may write. */
  readonly writer?: number;
  readonly version: number;
  readonly state?: ShareState | undefined;
}

const small = (max: number) => fc.nat(max);
const step = fc.record({
  kind: fc.constantFrom(
    'open',
    'open',
    'write',
    'write',
    'write',
    'write',
    'alter',
    'alter',
    'deleteOffsets',
    'deleteGroup',
    'restart',
  ),
  partition: small(1),
  number: small(3),
  start: small(50),
});

test('agrees with a model of fences, also after a restart, after compaction and after a crash at every record', async () => {
  const seen = new Set<unknown>();
  const property = fc.property(fc.array(step, { minLength: 25, maxLength: 25 }), async (steps) => {
    const harness = await withTopic();
    let model: Map<number, ModelPartition> | undefined;
    const writers: { readonly partition: number; readonly stateEpoch: number }[] = [];
    const progress = () =>
      [0, 1].flatMap((partition) => {
        const state = model?.get(partition)?.state;
        return state === undefined
          ? []
          : [state.unfinished.length === 0 ? [partition, state.nextOffset, 0] : [partition, state.nextOffset - 3, 2]];
      });
    /** The model's progress once the log had this many records. */
    const history = new Map([[0, progress()]]);
    for (const { kind, partition, number, start } of steps) {
      harness.clock.advance(1);
      const stored = model?.get(partition) ?? { leaderEpoch: -1, version: 0 };
      if (kind === 'open') {
        const opened = await ask(harness, 'openShareState', { ...keyOf(partition), leaderEpoch: number });
        seen.add(typeof opened === 'string' && opened);
        if (model === undefined) expect(opened).toBe('group-id-not-found');
        else if (number < stored.leaderEpoch || typeof opened === 'string')
          expect([opened, number < stored.leaderEpoch]).toEqual(['fenced-leader-epoch', true]);
        else {
          expect(opened.state).toEqual(stored.state);
          model.set(partition, {
            ...stored,
            leaderEpoch: number,
            version: 0,
            writer: writers.push({ partition, stateEpoch: opened.stateEpoch }) - 1,
          });
        }
      } else if (kind === 'write' && writers.length > 0) {
        const writer = Math.max(0, writers.length - 1 - (start % 2));
        const own = writers[writer] as (typeof writers)[number];
        const request = { ...keyOf(own.partition), stateEpoch: own.stateEpoch, version: number + 1, state: stateAt(start) };
        const [written, current] = [await ask(harness, 'writeShareState', request), model?.get(own.partition)];
        seen.add(written);
        expect(written).toBe(
          model === undefined ? 'group-id-not-found' : current?.writer === writer ? undefined : 'fenced-state-epoch',
        );
        if (current?.writer === writer && request.version > current.version)
          model?.set(own.partition, { ...current, ...request });
      } else if (kind === 'alter') {
        await ask(harness, 'alterShareOffsets', { groupId, offsets: [startAt(partition, start)] });
        model ??= new Map();
        model.set(partition, {
          leaderEpoch: stored.leaderEpoch,
          version: 0,
          state: { nextOffset: offset(start), unfinished: [] },
        });
      } else if (kind === 'deleteOffsets') {
        await ask(harness, 'deleteShareOffsets', { groupId, topicIds: [topicId] });
        model?.clear();
      } else if (kind === 'deleteGroup') {
        await ask(harness, 'deleteGroup', { groupId });
        model = undefined;
      } else if (kind === 'restart') {
        harness.log.compact();
        harness.restart();
        await flushMicrotasks();
      }
      expect(await progressOf(harness)).toEqual(model === undefined ? 'group-id-not-found' : progress());
      history.set(harness.log.records.length, progress());
    }
    await checkCrashes(harness, history);
  });
  await fc.assert(property, { numRuns: 30 });
  expect(seen).toEqual(new Set([false, undefined, 'group-id-not-found', 'fenced-leader-epoch', 'fenced-state-epoch']));
});

/** After any prefix of the log, each partition is as it was before or after the request that was being written. */
async function checkCrashes({ log: { records } }: Harness, history: ReadonlyMap<number, readonly (readonly number[])[]>) {
  const counts = [...history.keys()];
  for (let count = 0; count <= records.length; count++) {
    const crashed = await withTopic(new Harness({}, (log) => log.records.push(...records.slice(0, count))));
    const found = await progressOf(crashed);
    const around = [counts.findLast((each) => each <= count), counts.find((each) => each >= count)].map((at) =>
      history.get(at ?? 0),
    );
    for (const partition of [0, 1]) {
      const own = (all: readonly (readonly number[])[] | string = []) =>
        typeof all === 'string' ? undefined : all.find(([each]) => each === partition);
      expect(around.map(own)).toContainEqual(own(found));
    }
    // No state may outlive its group, because a group of another type could then take the ID.
    if (typeof found === 'string') expect([...crashed.log.replay().groups].filter(({ shares }) => shares.count > 0)).toEqual([]);
  }
}
