import type { TopicId } from '@millrace/protocol/ids';
import type { Offset } from '@millrace/protocol/offset';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { isActiveIn } from '../../../../ts/coordinator/groups/machine/subscription.js';
import type { StoredProgress } from '../../../../ts/model/groups/request-progress.js';
import { expectOk, type Scenario } from './scenario.js';
import { ScenarioConsumer, withOrders } from './scenario-consumer.js';

interface Report {
  readonly next?: number | undefined;
  readonly running?: readonly number[];
  readonly finished?: readonly number[];
}

/** Commits partition 0 for the server and the member that are both called `id`. */
function commit(scenario: Scenario, id: string, { next, running = [], finished = [] }: Report = {}): StoredProgress {
  const topicId = scenario.cluster.topic('orders')?.topicId as TopicId;
  const partitions = [{ partition: 0, next: next === undefined ? undefined : { offset: next as Offset }, running, finished }];
  const request = { memberId: id, serverId: id, timeoutMs: 4_000, topic: 'orders', topicId, partitions };
  return expectOk(scenario.send('commitProgress', request)).partitions[0] as StoredProgress;
}

/** Makes `id` the only member. */
function handTo(scenario: Scenario, id: string, sessionTimeoutMs?: number): ScenarioConsumer {
  for (const other of [...scenario.group.sessions.keys()]) new ScenarioConsumer(scenario, other).send({ memberEpoch: -1 });
  const member = new ScenarioConsumer(scenario, id, { sessionTimeoutMs }).heartbeat();
  scenario.advance(10);
  return member.heartbeat();
}

const stored = (scenario: Scenario) => scenario.group.stored.offset('orders', 0);

test("a former owner's request stays its own while it reports, also across a failover, and is abandoned when it falls silent", () => {
  const scenario = withOrders();
  handTo(scenario, 'a');
  commit(scenario, 'a', { next: 100, running: [7, 18] });
  handTo(scenario, 'b');
  expect(commit(scenario, 'b')).toMatchObject({ next: { offset: 100 }, abandoned: [], elsewhereCount: 2 });
  scenario.advance(3_000);
  expect(commit(scenario, 'a', { next: 500, running: [18], finished: [7] })).toMatchObject({ next: { offset: 100 }, lost: [] });
  scenario.crash();
  scenario.advance(3_000);
  expect([commit(scenario, 'b', { next: 200 }).abandoned, stored(scenario)?.offset]).toEqual([[], 18]);
  scenario.advance(1_000);
  expect(commit(scenario, 'b').abandoned).toEqual([18]);
  commit(scenario, 'b', { running: [18] });
  expect(commit(scenario, 'a', { running: [18] }).lost).toEqual([18]);
  commit(scenario, 'b', { finished: [18] });
  expect(stored(scenario)?.offset).toBe(200);
});

test("a member's own session timeout survives a failover, commits renew it, and its topic counts as served for 10 s more", () => {
  const scenario = withOrders();
  const state = (afterMs: number) => {
    scenario.advance(afterMs);
    return [scenario.group.sessions.size, isActiveIn(scenario.group, scenario.cluster, 'orders', scenario.nowMs)];
  };
  handTo(scenario, 'a', 4_000);
  scenario.crash();
  scenario.advance(3_000);
  commit(scenario, 'a', { next: 0 });
  expect([state(3_999), state(1), state(9_999), state(1)].join(' ')).toBe('1,true 0,true 0,true 0,false');
});

test.each(['', 'requests 4 90  a', 'requests 5 90  a a:-1', 'requests 5 99999999999999999999  a'])(
  'with the metadata "%s", reading starts at the committed offset',
  (metadata) => {
    const scenario = withOrders();
    expectOk(
      handTo(scenario, 'a').commit(0, { topics: [{ topic: 'orders', partitions: [{ partition: 0, offset: 5, metadata }] }] }),
    );
    expect(commit(scenario, 'a')).toMatchObject({ next: { offset: 5 }, abandoned: [] });
  },
);

test('no request is skipped, however commits are lost, repeated or delayed, and however small the metadata must be', async () => {
  const kinds = fc.constantFrom(
    'start',
    'start',
    'finish',
    'finish',
    'commit',
    'commit',
    'lose',
    'repeat',
    'move',
    'die',
    'wait',
  );
  const steps = fc.array(fc.tuple(kinds, fc.nat(2), fc.nat(40)), { minLength: 60, maxLength: 200 });
  const property = fc.property(steps, fc.constantFrom(120, 4_096), (actions, offsetMetadataMax) => {
    const scenario = withOrders({ offsetMetadataMax });
    const servers = ['a', 'b', 'c'].map((id) => ({ id, running: [] as number[], finished: [] as number[] }));
    const [done, sent] = [new Set<number>(), [] as (() => StoredProgress)[]];
    let [owner, next] = ['', 0];
    for (const [kind, index, count] of actions) {
      const server = servers[index] as (typeof servers)[number];
      const { id, running, finished } = server;
      const report = { next: id === owner ? next : undefined, running: [...running], finished: [...finished] };
      const send = () => commit(scenario, id, report);
      if (kind === 'start' && id === owner) running.push(...Array.from({ length: count }, () => next++));
      else if (kind === 'finish') finished.push(...running.splice(count % 7, count));
      else if (kind === 'lose' || kind === 'commit') sent.push(send);
      else if (kind === 'repeat') sent[count % sent.length]?.();
      else if (kind === 'die') servers[index] = { id: `s${sent.push(send)}`, running: [], finished: [] };
      else if (kind === 'wait') scenario.advance(100 * count);
      else if (kind === 'move') {
        handTo(scenario, id);
        [owner, next] = [id, commit(scenario, id, { ...report, next: undefined }).next?.offset ?? 0];
      }
      for (const offset of finished) done.add(offset);
      if (kind === 'commit') {
        const { abandoned } = send();
        finished.length = 0;
        if (id === owner) running.push(...abandoned);
      }
      expect(stored(scenario)?.metadata.length ?? 0).toBeLessThanOrEqual(offsetMetadataMax);
    }
    scenario.advance(5_000);
    handTo(scenario, 'last');
    const { next: end, abandoned } = commit(scenario, 'last');
    const unfinished = Array.from({ length: end?.offset ?? 0 }, (_, offset) => offset).filter((offset) => !done.has(offset));
    expect(unfinished.filter((offset) => !abandoned.includes(offset) || offset < (stored(scenario)?.offset ?? 0))).toEqual([]);
  });
  await fc.assert(property, { numRuns: 200 });
});
