import { BrokenInvariant, StorageFault } from '@millrace/common/assert';
import { ok } from '@millrace/common/result';
import type { TopicId } from '@millrace/protocol/ids';
import { expect, test } from 'vitest';
import { ShareFetch } from '../../../ts/gateway/operations/share-fetch.js';
import type { Deadlines } from '../../../ts/gateway/requests/deadlines.js';
import { gatherBounded, mapBounded, mapBoundedAsync, mapInSteps } from '../../../ts/gateway/requests/map-bounded.js';
import { inRequest, onPartitions, RequestQueue, watchRequest } from '../../../ts/gateway/requests/queue.js';
import type { RequestSettings } from '../../../ts/gateway/requests/scheduler.js';
import type { ShareHost } from '../../../ts/model/groups/share-records.js';
import type { ClusterView } from '../../../ts/model/ports.js';
import type { Authorizer } from '../../../ts/model/security/authorizer.js';
import { ManualClock } from '../../support/gateway/memory-cluster.js';
import { quietScheduler } from '../../support/gateway/quiet-scheduler.js';

/** A thread whose turns and clock the test drives. Its cluster has 1,000 partitions, which `guest` may not describe. */
function newThread(settings: Partial<RequestSettings> = {}) {
  const clock = new ManualClock();
  const [turns, events, errors, faults] = [[] as (() => void)[], [] as string[], [] as object[], [] as unknown[]];
  const view = { topics: () => [{ name: 't', partitions: new Array(1000) }] } as unknown as ClusterView;
  const log = { debug: () => undefined, info: () => undefined, error: (fields: object) => void errors.push(fields) };
  const nextIteration = (turn: () => void) => void turns.push(turn);
  const allows: Authorizer['allows'] = ({ name }, { resourceType }) =>
    name === 'User:admin' || (name !== 'User:guest' && resourceType === 'topic');
  const authorizer = { isEnforced: true, allows } as Authorizer;
  const onFault = (error: unknown) => faults.push(error);
  const scheduler = quietScheduler({ cluster: { view }, authorizer, clock, nextIteration, log, onFault }, settings);
  const connect = (user: string) => {
    const requests: { name: string; elementsCount: number; work: () => unknown }[] = [];
    const connection = { heldCount: 0, decodedCount: 0, send };
    const queue = new RequestQueue(scheduler, {
      protocol: 'kafka',
      principal: { name: `User:${user}`, host: '10.0.0.1' },
      meter: undefined,
      decode: ([index = 0], elementsMax) => {
        const { name, elementsCount, work } = requests[index] as (typeof requests)[number];
        connection.decodedCount += elementsCount > elementsMax ? 0 : elementsCount;
        return {
          elementsCount,
          start: () => void (events.push(elementsCount > elementsMax ? `${name} rejected` : name) && work()),
        };
      },
      abort: ({ error }) => events.push(`${user} closed: ${error}`),
    });
    function send(name: string, elementsCount = 1, work: () => unknown = () => undefined) {
      const bytes = new Uint8Array(1000).fill(requests.push({ name, elementsCount, work }) - 1);
      connection.heldCount += 1;
      // The receive buffer is reused at once.
      const release = () => {
        bytes.fill(255);
        connection.heldCount -= 1;
      };
      queue.submit(bytes, { release });
    }
    return connection;
  };
  /** Runs one turn, and returns what has happened since the last call. */
  const turn = () => {
    turns.shift()?.();
    return events.splice(0);
  };
  return { clock, connect, turn, turns, events, errors, faults, busyFor: (ms: number) => () => (clock.nowMs += ms) };
}

test('senders take turns, however many connections one has, and each connection keeps its order', () => {
  const { connect, turn, events, busyFor } = newThread();
  const [first, second, bob] = [connect('ann'), connect('ann'), connect('bob')];
  for (const name of ['a1', 'a2', 'a3']) first.send(name, 1, busyFor(1));
  second.send('a4', 1, busyFor(1));
  for (const name of ['b1', 'b2']) bob.send(name, 1, busyFor(1));
  expect(events.splice(0)).toEqual(['a1']);
  expect([turn(), turn(), turn(), turn(), turn()]).toEqual([['a2'], ['b1'], ['a4'], ['b2'], ['a3']]);
  expect([first.heldCount, second.heldCount, bob.heldCount]).toEqual([0, 0, 0]);
});

test("a sender without a backlog starts between the turns of another's", () => {
  const { connect, turn, events, busyFor } = newThread();
  const ann = connect('ann');
  for (const name of ['a1', 'a2', 'a3']) ann.send(name, 1, busyFor(5));
  turn();
  connect('bob').send('b1');
  expect(events).toEqual(['b1']);
});

test('after a request has overrun its turn, the sockets are polled before the next step', () => {
  const { connect, turn, events, busyFor } = newThread();
  const ann = connect('ann');
  for (const name of ['a1', 'a2']) ann.send(name, 1, busyFor(5));
  expect([events.splice(0), turn(), turn()]).toEqual([['a1'], [], ['a2']]);
});

test.each([
  ['returns', [['step 1'], ['b1'], ['step 2'], ['next']]],
  ['throws', [['step 1'], ['b1'], ['step 2', 'ann closed: internal'], []]],
])("a paused handler keeps its bytes and delays only its connection's next request, until it %s", (ending, expected) => {
  const { connect, turn, events, busyFor } = newThread();
  const ann = connect('ann');
  function* handler() {
    for (const step of [1, 2]) {
      busyFor(1)();
      yield;
      events.push(`step ${step}`);
      expect(ann.heldCount).toBe(2);
    }
    busyFor(1)();
    if (ending === 'throws') throw new Error('a bug');
  }
  ann.send('long', 1, () => watchRequest(handler()));
  ann.send('next');
  connect('bob').send('b1', 1, busyFor(1));
  expect(events.splice(0)).toEqual(['long']);
  expect([turn(), turn(), turn(), turn()]).toEqual(expected);
  expect(ann.heldCount).toBe(0);
});

test.each([
  ['mapInSteps', (items: number[], work: () => number, done: () => void) => mapInSteps(items, work, done)],
  [
    'mapBounded',
    (items: number[], work: () => number, done: () => void) => mapBounded(items, (_, report) => report(work()), done),
  ],
])('%s gives up the thread after a fraction of a millisecond', (_, map) => {
  const { clock, connect, turn, turns, events, busyFor } = newThread();
  connect('ann').send('long', 1, () => map(new Array(10_000).fill(0), busyFor(0.01), () => events.push('done')));
  let [turnsCount, last] = [0, [] as string[]];
  for (let sinceMs = 0; turns.length > 0; turnsCount++) {
    expect(clock.nowMs - sinceMs).toBeLessThan(0.7);
    sinceMs = clock.nowMs;
    last = turn();
  }
  expect([last, turnsCount > 50]).toEqual([['done'], true]);
});

test('calls that respond in microtasks, whose time is not measured, are limited in number in each turn', async () => {
  const { connect, turn, turns } = newThread();
  const counts = [0];
  connect('ann').send('long', 1, () =>
    mapBoundedAsync(new Array(1000).fill(0), async () => counts.push((counts.pop() ?? 0) + 1)),
  );
  for (await new Promise(setImmediate); turns.length > 0; await new Promise(setImmediate)) {
    counts.push(0);
    turn();
  }
  expect([Math.max(...counts), counts.reduce((sum, count) => sum + count)]).toEqual([64, 1000]);
});

test.each([
  ['guest', 11_000],
  ['ann', 19_000],
  ['admin', 65_536],
])('a request of %s with more than %i elements is rejected without being decoded', (user, limit) => {
  const { connect, events } = newThread();
  const client = connect(user);
  client.send('over', limit + 1);
  client.send('at', limit);
  expect([events, client.decodedCount]).toEqual([['over rejected', 'at'], limit]);
});

test.each([
  ['guest', 1000],
  ['ann', 9000],
  ['admin', 65_536],
])('requests of %s with up to %i elements are never throttled', (user, count) => {
  const { connect, events } = newThread();
  const client = connect(user);
  for (let sent = 0; sent < 100; sent++) client.send('exempt', count);
  expect(events.length).toBe(100);
});

test.each([
  ['served', 19_000, 'fourth'],
  ['rejected', 65_537, 'fourth rejected'],
])("%s requests use up their sender's element quota, which delays only its requests beyond the exempt size", (_, count, last) => {
  const { clock, connect, turn, events } = newThread();
  for (let sent = 0; sent < 3; sent++) connect('ann').send('burst', count);
  expect(events.splice(0)).toHaveLength(3);
  const [waiting, other] = [connect('ann'), connect('ann')];
  waiting.send('fourth', count);
  waiting.send('behind it');
  other.send('exempt', 9000);
  connect('bob').send('large', 19_000);
  expect([events.splice(0), waiting.decodedCount, waiting.heldCount]).toEqual([['exempt', 'large'], 0, 0]);
  clock.advance(19_999);
  expect(turn()).toEqual([]);
  clock.advance(1);
  expect(turn()).toEqual([last, 'behind it']);
});

test('throttled requests take bounded memory, and one sender at most half of it', () => {
  const { connect, events } = newThread({ waitingSizeMax: 7000 });
  for (const user of ['ann', 'bob']) for (let count = 0; count < 6; count++) connect(user).send(user, 19_000);
  expect(events).toEqual(['ann', 'ann', 'ann', 'ann closed: overloaded', 'bob', 'bob', 'bob', 'bob closed: overloaded']);
});

test("the results that one sender's requests gather are bounded together, and released afterwards", () => {
  const { connect, turns, events } = newThread({ elementsMax: 2000 });
  const pending: (() => void)[] = [];
  const describe = (user: string, count: number) => {
    const call = (_: unknown, done: (result: string) => void) => pending.push(() => done('x'.repeat(100_000)));
    connect(user).send(user, 1, () => gatherBounded(new Array(count).fill(0), call, () => events.push(`${count} for ${user}`)));
  };
  const finishAll = () => {
    while (pending.length + turns.length > 0) (pending.pop() ?? turns.shift())?.();
  };
  describe('ann', 1000);
  describe('bob', 10);
  finishAll();
  describe('ann', 10);
  finishAll();
  expect(events).toEqual(['ann', 'bob', '10 for bob', 'ann closed: overloaded', 'ann', '10 for ann']);
});

test("a sender's operations on many partitions run one at a time, with a pause, and delay neither small ones nor other senders", () => {
  const { clock, connect, turn } = newThread();
  const ends = new Map<string, () => void>();
  const describe = (user: string, name: string, partitionsCount: number) =>
    connect(user).send(name, 1, () =>
      onPartitions(
        partitionsCount,
        (done) => ends.set(name, () => done(ok(0))),
        () => undefined,
      ),
    );
  describe('ann', 'first', 10_000);
  describe('ann', 'second', 10_000);
  describe('ann', 'small', 10);
  describe('bob', 'other', 10_000);
  turn();
  expect([...ends.keys()].sort()).toEqual(['first', 'other', 'small']);
  clock.advance(40);
  ends.get('first')?.();
  clock.advance(39);
  turn();
  expect(ends.has('second')).toBe(false);
  clock.advance(1);
  turn();
  expect(ends.has('second')).toBe(true);
});

test('the later steps of share fetches on many partitions take one turn each', async () => {
  const { clock, connect, turn, events } = newThread();
  const partitions = Array.from({ length: 2000 }, (_, partition) => ({ topicId: 't' as TopicId, partition }));
  const send: ShareHost['send'] = (_, done) => {
    events.push('acquire');
    clock.nowMs += 50;
    done(ok([]));
  };
  const hostsOf = () => new Array(4).fill({ host: { send }, partitions });
  const ports = { clock, deadlines: {} as Deadlines, followsLeaders: false, hostsOf };
  const limits = { recordsMax: 1, sizeMax: 1, waitMs: 0, isRecordsMaxStrict: true };
  const request = { groupId: 'g', memberId: 'm', partitions, ...limits };
  connect('ann').send('fetch', 1, () => new ShareFetch(request, ports, () => events.push('done')).start());
  await new Promise(setImmediate);
  expect(events).toEqual(['fetch', 'acquire']);
  expect([turn(), turn()]).toEqual([['fetch', 'acquire'], ['acquire']]);
});

const raise = (error: Error) => () => {
  throw error;
};

test.each([
  ['a handler', raise(new TypeError('bug'))],
  ['a failed assertion', raise(new BrokenInvariant('bug'))],
  ['a callback', () => queueMicrotask(inRequest(raise(new TypeError('bug'))))],
  ['a promise', () => inRequest(() => Promise.reject(new TypeError('bug')))()],
])('an exception in %s closes its connection, and is logged with the client', async (_, work) => {
  const { connect, events, errors, faults } = newThread();
  const ann = connect('ann');
  ann.send('bad', 1, work);
  await new Promise(setImmediate);
  ann.send('later');
  connect('bob').send('other');
  expect([events, faults, ann.heldCount]).toEqual([['bad', 'ann closed: internal', 'other'], [], 0]);
  expect(errors).toEqual([
    { protocol: 'kafka', address: '10.0.0.1', principal: 'User:ann', error: expect.stringContaining('bug') },
  ]);
});

test('an exception on the way into a shard ends the process', () => {
  const { connect, faults } = newThread();
  connect('ann').send('append', 1, raise(new StorageFault(new Error('the ring is corrupt'))));
  expect(faults).toEqual([expect.any(StorageFault)]);
});
