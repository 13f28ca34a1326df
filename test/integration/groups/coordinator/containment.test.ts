// What a hostile client can make a group coordinator do: throw, write and keep.

import { describe, expect, test } from 'vitest';
import { groupDefaults } from '../../../../ts/coordinator/groups/machine/settings.js';
import type { GroupOperation } from '../../../../ts/model/groups/group-requests.js';
import { flushMicrotasks, type Harness, loadedHarness, offsetIn } from './harness.js';
import { errorOf, expectOk, type PendingResponse } from './scenario.js';

async function settled<V extends GroupOperation>(harness: Harness, pending: PendingResponse<V>) {
  harness.log.settle();
  await flushMicrotasks();
  return pending;
}

const names = (count: number) => Array.from({ length: count }, (_, index) => `n${index}`);
const protocolsOf = (size: number) => [{ name: 'range', metadata: new Uint8Array(size) }];
const joining = { memberId: 'm', memberEpoch: 0, clientId: 'c', clientHost: '/h', rebalanceTimeoutMs: 1_000, owned: [] };

function commitAll(harness: Harness, groupId: string, numbers: readonly number[], metadata = '') {
  const topics = [{ topic: 'orders', partitions: numbers.map((partition, offset) => ({ partition, offset, metadata })) }];
  return harness.send('commit', { groupId, memberId: '', generationId: -1, supportsGroupIdNotFound: true, topics });
}

describe('an exception', () => {
  async function withBug() {
    const harness = await loadedHarness();
    harness.expectsExceptions = true;
    await settled(harness, harness.commit('kept', 7));
    await settled(harness, harness.send('consumerHeartbeat', { ...joining, groupId: 'old', topics: ['a'] }));
    harness.cluster.topic = () => JSON.parse('');
    const reload = async () => {
      Reflect.deleteProperty(harness.cluster, 'topic');
      harness.clock.advance(60_000);
      await flushMicrotasks();
      return offsetIn(await settled(harness, harness.fetch('kept')));
    };
    return { harness, reload };
  }

  test('in a request fails it, is logged with its sender, and makes the coordinator reload its log', async () => {
    const { harness, reload } = await withBug();
    const other = harness.commit('other', 1);
    const principal = { name: 'User:eve', host: '10.0.0.1' };
    const bad = await settled(harness, harness.send('consumerHeartbeat', { ...joining, groupId: 'g', topics: ['a'], principal }));
    expect([errorOf(bad), errorOf(other)]).toEqual(['unknown-server-error', 'coordinator-not-available']);
    expect(harness.problems).toEqual([
      expect.stringMatching(/"consumerHeartbeat" for group "g" from .h as User:eve: SyntaxError/),
    ]);
    expect(await reload()).toBe(7);
    expect(errorOf(await settled(harness, harness.send('overview', { groupId: 'g' })))).toBe('group-id-not-found');
  });

  test('in background work or during a load keeps the coordinator offline until a load succeeds', async () => {
    const { harness, reload } = await withBug();
    harness.cluster.setTopic('a', 1);
    harness.clock.advance(1_000);
    await flushMicrotasks();
    expect(harness.problems.map((problem) => /error in ([a-z ]+):/.exec(problem)?.[1])).toEqual(['background work', 'the load']);
    expect(errorOf(await settled(harness, harness.fetch('kept')))).toBe('coordinator-not-available');
    expect(await reload()).toBe(7);
  });

  test('from a record that cannot be encoded stores nothing of its request', async () => {
    const harness = await loadedHarness({ group: { ...groupDefaults, offsetMetadataMax: 100_000 } });
    harness.expectsExceptions = true;
    expect(errorOf(await settled(harness, commitAll(harness, 'g', [0], 'x'.repeat(100_000))))).toBe('unknown-server-error');
    harness.clock.advance(1_000);
    await flushMicrotasks();
    expect(offsetIn(await settled(harness, harness.fetch('g')))).toBeUndefined();
  });
});

describe('records', () => {
  test('a partition that a commit repeats is written once', async () => {
    const harness = await loadedHarness();
    await settled(harness, commitAll(harness, 'g', new Array(1_000).fill(0)));
    expect([harness.log.records.length, offsetIn(await settled(harness, harness.fetch('g')))]).toEqual([1, 999]);
  });

  test('a long group ID lowers the number of offsets, because each record repeats it', async () => {
    const harness = await loadedHarness();
    const pending = await settled(harness, commitAll(harness, '€'.repeat(8_000), [...names(1_000).keys()]));
    expect(expectOk(pending).topics[0]?.partitions.at(-1)?.error).toBe('invalid-commit-offset-size');
    expect(harness.log.records).toHaveLength(699);
  });

  test('small requests that rewrite a large record are told to retry while it is not stored, and other groups are not', async () => {
    const harness = await loadedHarness();
    const rejoin = (instanceId: string, size: number) => harness.join('g', { instanceId, protocols: protocolsOf(size) });
    const { memberId, generationId } = expectOk(await settled(harness, rejoin('large', 1_000_000)));
    rejoin('small', 0);
    harness.join('g', { memberId, instanceId: 'large', protocols: protocolsOf(1_000_000) });
    await settled(harness, harness.send('sync', { groupId: 'g', memberId, generationId: generationId + 1, assignments: [] }));
    const pending = names(50).map(() => rejoin('small', 0));
    const other = await settled(harness, harness.commit('other', 1));
    expect(pending.filter((each) => errorOf(each) === 'coordinator-load-in-progress')).toHaveLength(41);
    expect([errorOf(other), errorOf(await settled(harness, rejoin('small', 0)))]).toEqual(['none', 'none']);
  });
});

describe('the memory limit', () => {
  const sizeMax = 100_000;

  /** Makes 20 groups with one small member each, and returns how many of them `grow` can then enlarge. */
  async function grownCount(grow: (harness: Harness, groupId: string, memberId: string) => PendingResponse<GroupOperation>) {
    const harness = await loadedHarness({ sizeMax });
    const joined = names(20).map((groupId) => harness.join(groupId));
    await flushMicrotasks();
    const grown = joined.map((each, index) => grow(harness, `n${index}`, expectOk(each).memberId));
    await settled(harness, harness.fetch('n0'));
    return grown.filter((each) => errorOf(each) !== 'policy-violation').length;
  }

  test('holds when members rejoin with more metadata', async () => {
    const protocols = protocolsOf(sizeMax);
    expect(await grownCount((harness, groupId, memberId) => harness.join(groupId, { memberId, protocols }))).toBe(4);
  });

  test('holds when leaders send large assignments', async () => {
    const sync = (harness: Harness, groupId: string, memberId: string) =>
      harness.send('sync', {
        groupId,
        memberId,
        generationId: 1,
        assignments: [{ memberId, assignment: new Uint8Array(sizeMax) }],
      });
    expect(await grownCount(sync)).toBe(2);
  });

  test('counts protocols, their names and topic names by the memory that they take', async () => {
    const harness = await loadedHarness({ sizeMax });
    const protocols = names(33).map((name) => ({ name, metadata: new Uint8Array(0) }));
    expect(errorOf(await settled(harness, harness.join('g', { protocols })))).toBe('group-max-size-reached');
    for (const add of [
      (groupId: string) => harness.join(groupId, { protocols: protocols.slice(1) }),
      (groupId: string) => harness.join(groupId, { protocolType: '€'.repeat(8_000) }),
      (groupId: string) => harness.send('consumerHeartbeat', { ...joining, groupId, topics: names(500) }),
    ]) {
      harness.log.records.length = 0;
      harness.restart();
      await flushMicrotasks();
      for (const groupId of names(10)) await settled<GroupOperation>(harness, add(groupId));
      expect(errorOf(await settled<GroupOperation>(harness, add('last')))).toBe('policy-violation');
    }
  });

  test('holds when a load finds groups whose topic has grown meanwhile', async () => {
    const harness = await loadedHarness({ sizeMax });
    for (const groupId of names(20))
      await settled(harness, harness.send('consumerHeartbeat', { ...joining, groupId, topics: ['a'] }));
    harness.restart();
    harness.cluster.setTopic('a', 2_000);
    await flushMicrotasks();
    expect(harness.notes.filter((note) => note.includes('topics changed'))).toHaveLength(3);
  });

  test('does not stop a consumer from replacing its offsets', async () => {
    const harness = await loadedHarness({ sizeMax });
    harness.commit('honest', 1);
    commitAll(harness, 'hostile', [...names(100).keys()], 'x'.repeat(4_000));
    const pending = [harness.commit('honest', 2), await settled(harness, harness.commit('honest', 2, 1))];
    expect(pending.map(errorOf)).toEqual(['none', 'policy-violation']);
  });
});
