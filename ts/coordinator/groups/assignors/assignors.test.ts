import { runToEnd } from '@millrace/common/stepwise';
import type { TopicId } from '@millrace/protocol/ids';
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import type { Assignment, Assignor, AssignorMember } from './assignor.js';
import { assignRange } from './range.js';
import { assignShared } from './share.js';
import { assignUniform } from './uniform.js';

interface Group {
  readonly members: readonly AssignorMember[];
  readonly counts: ReadonlyMap<TopicId, number>;
}

const topicIds = ['a', 'b', 'c', 'd'] as TopicId[];
const [a, b] = topicIds as [TopicId, TopicId];
const upTo = (count: number) => Array.from({ length: count }, (_, index) => index);

function member(memberId: string, topics: readonly TopicId[], instanceId?: string): AssignorMember {
  return { memberId, instanceId, topics, assignment: new Map() };
}

function namesOf(assignment: Assignment): readonly string[] {
  return [...assignment].flatMap(([topicId, partitions]) => partitions.map((partition) => `${topicId}:${partition}`)).sort();
}

/** The group with its new targets as the members' assignments. */
function assigned(assign: Assignor, { members, counts }: Group): Group {
  const targets = runToEnd(assign(members, counts));
  expect(targets.size).toBe(members.length);
  return { counts, members: members.map((each) => ({ ...each, assignment: targets.get(each.memberId) as Assignment })) };
}

const shown = ({ members }: Group) => Object.fromEntries(members.map((each) => [each.memberId, namesOf(each.assignment)]));
const loadOf = ({ assignment }: AssignorMember) => namesOf(assignment).length;
const spreadOf = (values: readonly number[]) => (values.length === 0 ? 0 : Math.max(...values) - Math.min(...values));

function subscribedPartitions({ members, counts }: Group): readonly string[] {
  const topics = new Set(members.flatMap((each) => each.topics));
  return namesOf(new Map([...topics].map((topicId) => [topicId, upTo(counts.get(topicId) ?? 0)])));
}

function keptCounts(before: Group, after: Group): readonly number[] {
  const now = shown(after);
  return before.members.map((each) => namesOf(each.assignment).filter((name) => now[each.memberId]?.includes(name)).length);
}

/** Groups with arbitrary previous assignments, which include partitions that are gone or no longer subscribed to. */
function groups(subscriptions: 'alike' | 'mixed'): fc.Arbitrary<Group> {
  const subscription = fc.shuffledSubarray(topicIds);
  return fc
    .record({
      common: subscription,
      own: fc.array(fc.tuple(subscription, fc.boolean()), { maxLength: 9 }),
      counts: fc.array(fc.oneof(fc.nat(2), fc.nat(12)), { minLength: 3, maxLength: 4 }),
      owners: fc.array(fc.oneof(fc.nat(1), fc.nat(10)), { minLength: 40, maxLength: 40 }),
    })
    .map(({ common, own, counts, owners }) => ({
      counts: new Map(counts.map((count, index) => [topicIds[index] as TopicId, count])),
      members: own.map(([topics, isStatic], index) => {
        const held = topicIds.map((id, at) => [id, upTo(10).filter((number) => owners[at * 10 + number] === index)] as const);
        return {
          ...member(`m${index}`, subscriptions === 'alike' ? common : topics, isStatic ? `i${9 - index}` : undefined),
          assignment: new Map(held.filter(([, partitions]) => partitions.length > 0)),
        };
      }),
    }));
}

const anyGroup = fc.oneof(groups('alike'), groups('mixed'));

async function forAll(arbitrary: fc.Arbitrary<Group>, check: (group: Group) => void): Promise<void> {
  await fc.assert(fc.property(arbitrary, check), { numRuns: Number(process.env['RUNS'] ?? 150) });
}

describe.each([
  ['uniform', assignUniform],
  ['range', assignRange],
  ['share', assignShared],
])('%s', (name, assign) => {
  test('every subscribed partition is assigned, only to subscribers, and in a consumer group only once', async () => {
    await forAll(anyGroup, (group) => {
      const { members } = assigned(assign, group);
      const all = members.flatMap(({ assignment }) => namesOf(assignment)).sort();
      expect(name === 'share' ? [...new Set(all)] : all).toEqual(subscribedPartitions(group));
      for (const { topics, assignment } of members) {
        for (const [topicId, partitions] of assignment) {
          expect(topics).toContain(topicId);
          expect(partitions).not.toEqual([]);
          expect(partitions).toEqual([...new Set(partitions)].sort((x, y) => x - y));
        }
      }
    });
  });

  test('the order of members and topics does not matter, nor whether members share their subscription arrays', async () => {
    await forAll(anyGroup, (group) => {
      const members = group.members.toReversed().map((each) => {
        return { ...each, topics: each.topics.toReversed(), assignment: new Map([...each.assignment].reverse()) };
      });
      expect(shown(assigned(assign, { ...group, members }))).toEqual(shown(assigned(assign, group)));
    });
  });

  test('assigning an unchanged group again returns the same objects', async () => {
    await forAll(name === 'share' ? groups('alike') : anyGroup, (group) => {
      const { members, counts } = assigned(assign, group);
      const targets = runToEnd(assign(members, counts));
      for (const { memberId, assignment } of members) expect(targets.get(memberId)).toBe(assignment);
    });
  });
});

describe('uniform', () => {
  test('no member could pass a partition to a subscriber that has at least two fewer', async () => {
    await forAll(anyGroup, (group) => {
      const { members } = assigned(assignUniform, group);
      for (const giver of members) {
        const takers = members.filter(({ topics }) => topics.some((topicId) => giver.assignment.has(topicId)));
        expect(takers.filter((taker) => loadOf(giver) - loadOf(taker) >= 2)).toEqual([]);
      }
    });
  });

  test('with equal subscriptions, as many partitions stay as any even assignment could keep', async () => {
    await forAll(groups('alike'), (group) => {
      const valid = subscribedPartitions(group);
      const held = group.members.map(({ assignment }) => namesOf(assignment).filter((name) => valid.includes(name)).length);
      const quotaAt = (rank: number) => Math.floor(valid.length / held.length) + Number(rank < valid.length % held.length);
      const best = held.sort((x, y) => y - x).reduce((sum, count, rank) => sum + Math.min(count, quotaAt(rank)), 0);
      expect(keptCounts(group, assigned(assignUniform, group)).reduce((sum, count) => sum + count, 0)).toBe(best);
    });
  });

  test('each topic is spread over the members, at first and when one joins', () => {
    const counts = new Map(topicIds.map((topicId) => [topicId, 6]));
    const two = assigned(assignUniform, { counts, members: [member('m1', topicIds), member('m2', topicIds)] });
    const three = assigned(assignUniform, { counts, members: [...two.members, member('m3', topicIds)] });
    const lengths = ({ members }: Group) =>
      members.flatMap(({ assignment }) => [...assignment.values()].map((list) => list.length));
    expect(lengths(two)).toEqual(Array(8).fill(3));
    expect(lengths(three)).toEqual(Array(12).fill(2));
  });

  test.each([
    ['all topics', (all: readonly TopicId[]) => all],
    ['overlapping topics', (all: readonly TopicId[], index: number) => [...all, ...all].slice(index % 100, (index % 100) + 20)],
  ])('a member that joins 1000 others on %s with 10,000 partitions moves only what it gets', (_, topicsOf) => {
    const all = upTo(100).map((index) => `t${index}` as TopicId);
    const counts = new Map(all.map((topicId) => [topicId, 100]));
    const before = assigned(assignUniform, { counts, members: upTo(1000).map((at) => member(`m${at}`, topicsOf(all, at))) });
    expect(spreadOf(before.members.map(loadOf))).toBeLessThanOrEqual(2);
    const after = assigned(assignUniform, { counts, members: [...before.members, member('new', topicsOf(all, 0))] });
    const gained = shown(after)['new']?.length ?? 0;
    expect(gained).toBeGreaterThanOrEqual(9);
    expect(keptCounts(before, after).reduce((sum, count) => sum + count)).toBe(10_000 - gained);
  });
});

describe('range', () => {
  test('static members come first by instance ID, and the first members get the remainder of each topic', () => {
    const members = [member('m1', [a, b]), member('m2', [a, b], 'second'), member('m3', [a, b], 'first')];
    expect(shown(assigned(assignRange, { members, counts: new Map<TopicId, number>().set(a, 5).set(b, 2) }))).toEqual({
      m3: ['a:0', 'a:1', 'b:0'],
      m2: ['a:2', 'a:3', 'b:1'],
      m1: ['a:4'],
    });
  });

  test('ranges are consecutive and even, and topics with equal partition counts are assigned alike', async () => {
    await forAll(groups('alike'), (group) => {
      const { members, counts } = assigned(assignRange, group);
      for (const topicId of members[0]?.topics ?? []) {
        const ranges = members.map(({ assignment }) => assignment.get(topicId) ?? []);
        expect(spreadOf(ranges.map((range) => range.length))).toBeLessThanOrEqual(1);
        for (const range of ranges) expect(spreadOf(range)).toBe(Math.max(0, range.length - 1));
        const twin = members[0]?.topics.find((other) => counts.get(other) === counts.get(topicId)) ?? topicId;
        expect(members.map(({ assignment }) => assignment.get(twin) ?? [])).toEqual(ranges);
      }
    });
  });
});

describe('share', () => {
  test('every member whose topics have partitions gets one', async () => {
    await forAll(anyGroup, (group) => {
      for (const each of assigned(assignShared, group).members)
        expect(loadOf(each) > 0).toBe(each.topics.some((topicId) => (group.counts.get(topicId) ?? 0) > 0));
    });
  });

  test('with equal subscriptions, members and partitions are both even, and nothing is shared needlessly', async () => {
    await forAll(groups('alike'), (group) => {
      const { members } = assigned(assignShared, group);
      const [all, partitions] = [members.flatMap(({ assignment }) => namesOf(assignment)), subscribedPartitions(group)];
      expect(all.length).toBe(partitions.length === 0 ? 0 : Math.max(partitions.length, members.length));
      expect(spreadOf(members.map(loadOf))).toBeLessThanOrEqual(1);
      expect(spreadOf(partitions.map((name) => all.filter((other) => other === name).length))).toBeLessThanOrEqual(1);
    });
  });

  test('once members outnumber partitions, a join moves no other member and a leave at most one', () => {
    const counts = new Map([[a, 3]]);
    let group = assigned(assignShared, { counts, members: ['m5', 'm6', 'm7'].map((id) => member(id, [a])) });
    const movedAfter = (members: readonly AssignorMember[]) => {
      const before = { counts, members: members.filter((each) => loadOf(each) > 0) };
      group = assigned(assignShared, { counts, members });
      return keptCounts(before, group).filter((count) => count === 0).length;
    };
    for (const id of ['m1', 'm9', 'm3', 'm8', 'm2', 'm0']) expect(movedAfter([...group.members, member(id, [a])])).toBe(0);
    for (const id of ['m5', 'm1', 'm6', 'm8', 'm0', 'm7']) {
      expect(movedAfter(group.members.filter(({ memberId }) => memberId !== id))).toBeLessThanOrEqual(1);
    }
  });
});
