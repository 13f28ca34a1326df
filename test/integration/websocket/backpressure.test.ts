import { expect, test } from 'vitest';
import { Deadlines } from '../../../ts/gateway/requests/deadlines.js';
import { type Frame, frameOf } from '../../../ts/gateway/sockets/frame.js';
import { Flow, SendBudget, type SocketWriter } from '../../../ts/gateway/subscriptions/backpressure.js';
import { ReadScheduler } from '../../../ts/gateway/subscriptions/read-scheduler.js';
import { runSteps, type Steps } from '../../../ts/gateway/subscriptions/steps.js';
import { ManualClock } from '../../support/gateway/memory-cluster.js';

class Pipe implements SocketWriter {
  visitor: string | undefined;
  buffered = 0;
  isStalled = false;
  readonly canSendFile = false;
  writable = 0;
  isTerminated = false;
  wasNotified = false;
  readonly flow: Flow;
  readonly #sendBudget: SendBudget;

  constructor(sendBudget: SendBudget) {
    this.#sendBudget = sendBudget;
    this.flow = new Flow(this, this);
    sendBudget.open(this.flow);
  }

  onWritable(): void {
    this.writable += 1;
  }

  onStalled(): void {
    this.wasNotified = true;
  }

  send({ size }: Frame): void {
    if (this.isStalled) this.buffered += size;
  }

  bufferedSize(): number {
    return this.buffered;
  }

  terminate(): void {
    this.isTerminated = true;
    this.#sendBudget.close(this.flow);
  }

  /** Whether a read of this size is granted. The read ends at once. */
  grant(size: number): boolean {
    const granted = this.#sendBudget.grantUpTo(this.flow, size, 0);
    this.#sendBudget.endRead(this.flow);
    return granted === size;
  }

  drain(to: number): void {
    this.buffered = to;
    this.#sendBudget.onDrain(this.flow);
  }
}

function harness(sizeMax = 10_000) {
  const clock = new ManualClock();
  const deadlines = new Deadlines(clock);
  const sendBudget = new SendBudget({ sizeMax, roundSizeMax: 2_000, unreadSizeMax: 5_000, stallMsMin: 1_000 }, clock, deadlines);
  return { clock, deadlines, sendBudget, pipe: () => new Pipe(sendBudget) };
}

test('keeps granting to a socket that drains, and stops for one that is blocked', () => {
  const { sendBudget, pipe } = harness();
  const [good, bad] = [pipe(), pipe()];
  for (let round = 0; round < 50; round++) expect(good.grant(500)).toBe(true);
  expect(sendBudget.used).toBeLessThanOrEqual(2_500);
  bad.isStalled = true;
  sendBudget.send(bad.flow, frameOf(new Uint8Array(700)));
  expect([bad.flow.isBlocked, bad.grant(1), sendBudget.stalledCount]).toEqual([true, false, 1]);
  bad.drain(300);
  expect([bad.flow.isBlocked, bad.flow.charged, bad.writable]).toEqual([true, 300, 0]);
  bad.drain(0);
  expect([bad.flow.isBlocked, bad.flow.charged, bad.writable]).toEqual([false, 0, 1]);
  expect(bad.grant(1)).toBe(true);
});

test('detects sent bytes that are still buffered when the charge is refreshed', () => {
  const { sendBudget, pipe } = harness();
  const one = pipe();
  expect(one.grant(1_500)).toBe(true);
  one.buffered = 1_500;
  expect(one.grant(1_000)).toBe(false);
  expect([one.flow.isBlocked, sendBudget.used]).toEqual([true, 1_500]);
});

test('over budget, closes the longest-stalled connection, but only after the minimum stall time', () => {
  const { clock, sendBudget, pipe } = harness();
  const stalled = [pipe(), pipe(), pipe()];
  for (const each of stalled) {
    each.isStalled = true;
    sendBudget.send(each.flow, frameOf(new Uint8Array(3_200)));
    clock.advance(100);
  }
  // The first connection drains and stalls again, so the second has now been stalled longest.
  stalled[0]?.drain(0);
  if (stalled[0] !== undefined) sendBudget.send(stalled[0].flow, frameOf(new Uint8Array(3_100)));
  const healthy = pipe();
  const scheduler = new ReadScheduler(sendBudget, 4);
  let read = 0;
  const reader = {
    needsRead: () => read === 0,
    sizeMin: 0,
    sizeWanted: () => 4_000,
    read: () => {
      read += 1;
    },
  };
  scheduler.request(healthy.flow, reader);
  clock.advance(600);
  expect([read, stalled.map(({ isTerminated }) => isTerminated)]).toEqual([0, [false, false, false]]);
  clock.advance(1_000);
  expect([read, stalled.map(({ isTerminated }) => isTerminated)]).toEqual([1, [false, true, false]]);
  expect(stalled.map(({ wasNotified }) => wasNotified)).toEqual([false, true, false]);
  expect([sendBudget.terminatedCount, healthy.isTerminated]).toEqual([1, false]);
});

test('treats a client that reads only a trickle as stalled', () => {
  const { clock, sendBudget, pipe } = harness(400_000);
  const [slow, fast, other] = [pipe(), pipe(), pipe()];
  for (const each of [slow, fast]) {
    each.isStalled = true;
    sendBudget.send(each.flow, frameOf(new Uint8Array(200_000)));
  }
  for (let round = 0; round < 12; round++) {
    clock.advance(100);
    slow.drain(slow.buffered - 1_000);
    fast.drain(fast.buffered - 7_000);
  }
  expect(sendBudget.canSendResponse(other.flow, 200_000)).toBe(false);
  clock.advance(100);
  expect([slow.isTerminated, fast.isTerminated]).toEqual([true, false]);
});

test('responses to clients that stop reading count against the shared budget', () => {
  const { clock, sendBudget, pipe } = harness();
  const respond = ({ flow }: Pipe) => {
    if (!sendBudget.canSendResponse(flow, 3_000)) return false;
    sendBudget.send(flow, frameOf(new Uint8Array(3_000)));
    return true;
  };
  const pipes = Array.from({ length: 10 }, pipe);
  for (const each of pipes) each.isStalled = true;
  expect(pipes.filter(respond)).toEqual(pipes.slice(0, 3));
  expect(sendBudget.used).toBe(9_000);
  clock.advance(900);
  expect(sendBudget.terminatedCount).toBe(0);
  // Once a connection has stalled long enough, a rejected response triggers its eviction, which frees space for the next.
  clock.advance(200);
  expect(pipes.slice(8).map(respond)).toEqual([false, false]);
  clock.advance(200);
  expect(pipes.filter(({ isTerminated }) => isTerminated)).toEqual(pipes.slice(0, 1));
  expect(pipes.slice(8).map(respond)).toEqual([true, false]);
});

test('gives a healthy reader small grants under pressure, without closing stalled connections', () => {
  const { clock, sendBudget, pipe } = harness(100_000);
  const scheduler = new ReadScheduler(sendBudget, 4);
  const sizes: number[] = [];
  const readerOf = (each: Pipe) => {
    let left = 20;
    const reader = {
      needsRead: () => left > 0,
      sizeMin: 0,
      sizeWanted: () => 60_000,
      read: (size: number) => {
        left = each.isStalled ? 0 : left - 1;
        if (!each.isStalled) sizes.push(size);
        sendBudget.endRead(each.flow);
        // A read returns at least one batch, however small its grant.
        sendBudget.send(each.flow, frameOf(new Uint8Array(Math.max(size, 1_500))));
        scheduler.readEnded(each.flow);
        if (left > 0) scheduler.request(each.flow, reader);
      },
    };
    scheduler.request(each.flow, reader);
  };
  for (const each of Array.from({ length: 30 }, pipe)) {
    each.isStalled = true;
    readerOf(each);
  }
  readerOf(pipe());
  clock.advance(5_000);
  expect(sizes).toHaveLength(20);
  expect(Math.min(...sizes)).toBeGreaterThanOrEqual(1_024);
  expect([sendBudget.terminatedCount, sendBudget.used <= 100_000]).toEqual([0, true]);
});

test('wakes a waiting reader when more connections make the round size small enough to fit', () => {
  const { clock, sendBudget, pipe } = harness();
  const [stalled, healthy] = [pipe(), pipe()];
  stalled.isStalled = true;
  sendBudget.send(stalled.flow, frameOf(new Uint8Array(8_900)));
  const sizes: number[] = [];
  const reader = {
    needsRead: () => sizes.length === 0,
    sizeMin: 0,
    sizeWanted: () => 4_000,
    read: (size: number) => void sizes.push(size),
  };
  new ReadScheduler(sendBudget, 4).request(healthy.flow, reader);
  clock.advance(100);
  expect(sizes).toEqual([]);
  pipe();
  clock.advance(100);
  expect([sizes, sendBudget.terminatedCount]).toEqual([[1_024], 0]);
});

test('schedules reads round-robin across connections and across the readers of one', () => {
  const { sendBudget, pipe } = harness(1_000_000);
  const scheduler = new ReadScheduler(sendBudget, 1);
  const order: string[] = [];
  const flows = { a: pipe().flow, b: pipe().flow };
  const reader = (name: 'a' | 'b', part: number) => {
    let left = 2;
    const self = {
      needsRead: () => left > 0,
      sizeMin: 0,
      sizeWanted: () => 10,
      read: () => {
        order.push(`${name}${part}`);
        left -= 1;
      },
    };
    return { self, more: () => left > 0 };
  };
  const readers = [reader('a', 1), reader('a', 2), reader('a', 3), reader('b', 1)];
  const all = new Map(readers.map((each, index) => [index < 3 ? `a${index + 1}` : 'b1', each]));
  for (const [index, { self }] of readers.entries()) scheduler.request(index < 3 ? flows.a : flows.b, self);
  for (let at = 0; at < order.length; at++) {
    const name = order[at] as string;
    const flow = name.startsWith('a') ? flows.a : flows.b;
    const again = all.get(name);
    scheduler.readEnded(flow);
    if (again?.more() === true) scheduler.request(flow, again.self);
  }
  expect(order).toHaveLength(8);
  // A connection that lags on many partitions does not starve the other.
  expect(order.indexOf('b1')).toBeLessThanOrEqual(1);
  expect(order.lastIndexOf('b1')).toBeLessThanOrEqual(4);
  expect(order.slice(0, 5).filter((name) => name.startsWith('a'))).toEqual([
    ...new Set(order.slice(0, 5).filter((name) => name.startsWith('a'))),
  ]);
});

test('the readers of a blocked connection keep their order, and one that asks twice gets one turn', () => {
  const { sendBudget, pipe } = harness();
  const [slow, scheduler, turns] = [pipe(), new ReadScheduler(sendBudget, 4), [] as string[]];
  const readerOf = (name: string) => ({
    needsRead: () => true,
    sizeMin: 0,
    sizeWanted: () => 100,
    read(granted: number) {
      turns.push(`${name} ${granted}`);
      scheduler.readEnded(slow.flow);
    },
  });
  slow.isStalled = true;
  sendBudget.send(slow.flow, frameOf(new Uint8Array(700)));
  const [first, second] = [readerOf('first'), readerOf('second')];
  for (const reader of [first, second, first]) scheduler.request(slow.flow, reader);
  slow.drain(0);
  scheduler.resume(slow.flow);
  expect(turns).toEqual(['first 100', 'second 100']);
});

test('before the budget is full, closes the visitor that holds the most, and no user', () => {
  const { clock, sendBudget, pipe } = harness(2_000_000);
  const held = [
    [undefined, 800_000],
    ['ann', 300_000],
    ['bob', 250_000],
    ['bob', 250_000],
  ] as const;
  const pipes = held.map(([visitor, size]) => {
    const each = Object.assign(pipe(), { visitor, isStalled: true });
    sendBudget.send(each.flow, frameOf(new Uint8Array(size)));
    return each;
  });
  clock.advance(100);
  expect(pipes.map(({ isTerminated }) => isTerminated)).toEqual([false, false, true, true]);
});

test('a read that the quota does not allow keeps its place, and asks again only when the connection resumes', () => {
  const { sendBudget, pipe } = harness();
  const [{ flow }, scheduler, grants] = [pipe(), new ReadScheduler(sendBudget, 4), [] as number[]];
  const quota = { hasTime: false, askedCount: 0 };
  const mayPush = (isFiltered = false) => {
    if (++quota.askedCount > 100) throw new Error('the scheduler spins');
    return quota.hasTime || !isFiltered;
  };
  flow.quota = { pushSizeMax: 100, mayPush, chargeSent: () => undefined };
  const read = function* (granted: number): Steps {
    grants.push(granted);
    yield;
  };
  const turns = { run: (work: () => unknown) => void work(), mustYield: false, continueLater: () => undefined };
  runSteps(
    turns,
    scheduler.whenScheduled(flow, 100, () => true, read),
    () => undefined,
  );
  expect([grants, quota.askedCount]).toEqual([[], 1]);
  quota.hasTime = true;
  scheduler.resume(flow);
  expect([grants, scheduler.reads]).toEqual([[100], 0]);
});

test('reads that have timed out do not pile up behind one that waits for its quota', () => {
  const { sendBudget, pipe } = harness();
  const [{ flow }, scheduler] = [pipe(), new ReadScheduler(sendBudget, 4)];
  const readerOf = (needsRead: () => boolean) => ({ needsRead, sizeMin: 0, sizeWanted: () => 0, read: () => undefined });
  flow.quota = { pushSizeMax: 100, mayPush: () => false, chargeSent: () => undefined };
  scheduler.request(
    flow,
    readerOf(() => true),
  );
  let latest = 0;
  for (let number = 1; number <= 100; number++) {
    latest = number;
    scheduler.request(
      flow,
      readerOf(() => number === latest),
    );
  }
  expect(flow.waitingReaders?.size).toBe(2);
});
