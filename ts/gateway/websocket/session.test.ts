import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import type { SessionLimits } from '../settings.js';
import { type BodyName, type Incoming, Session } from './session.js';

const limits: SessionLimits = {
  messageSizeMax: 1000,
  batchSizeMax: 500,
  requestsMax: 3,
  produceSizeInFlightMax: 800,
  subscriptionsMax: 2,
  creditMax: 10_000,
  fetchSizeMax: 1000,
  idleMsMax: 60_000,
  helloMsMax: 5_000,
};

const hello: Incoming = { requestId: 1, body: 'hello', size: 10, version: 1 };
const message = (requestId: number, body: BodyName | undefined, size = 10): Incoming => ({ requestId, body, size });

function opened(): Session {
  const session = new Session(limits, 0);
  expect(session.onMessage(hello, 0)).toEqual({ do: 'welcome' });
  session.onLogin(undefined);
  return session;
}

test('requires exactly one hello, first, with a supported version', () => {
  expect(new Session(limits, 0).onMessage(message(1, 'ping'), 0)).toMatchObject({
    code: 4003,
    failure: { error: 'unexpected-message' },
  });
  expect(new Session(limits, 0).onMessage({ ...hello, version: 0 }, 0)).toMatchObject({
    failure: { error: 'unsupported-version' },
  });
  expect(new Session(limits, 0).onMessage({ ...hello, version: 9 }, 0)).toEqual({ do: 'welcome' });
  expect(new Session(limits, 0).onMessage({ ...hello, requestId: 0 }, 0)).toMatchObject({
    failure: { error: 'unexpected-message' },
  });
  expect(opened().onMessage(hello, 0)).toMatchObject({ do: 'close', failure: { error: 'unexpected-message' } });
});

test('closes on request id 0 or an id in flight, and allows reuse after the response', () => {
  expect(opened().onMessage(message(0, 'ping'), 0)).toMatchObject({ do: 'close', failure: { error: 'unexpected-message' } });
  const session = opened();
  expect(session.onMessage(message(7, 'fetch'), 0)).toEqual({ do: 'begin' });
  session.onResponded(7);
  expect(session.onMessage(message(7, 'fetch'), 0)).toEqual({ do: 'begin' });
  expect(session.onMessage(message(7, 'fetch'), 0)).toMatchObject({ do: 'close', code: 4003 });
  expect(session.onMessage(message(8, 'fetch'), 0)).toEqual({ do: 'nothing' });
});

test('a credit message must have request id 0', () => {
  expect(opened().onMessage(message(0, 'credit'), 0)).toEqual({ do: 'begin' });
  expect(opened().onMessage(message(5, 'credit'), 0)).toMatchObject({ do: 'close', failure: { error: 'malformed' } });
});

test('rejects unknown or excess requests without closing the connection', () => {
  const session = opened();
  expect(session.onMessage(message(1, undefined), 0)).toMatchObject({ do: 'reject', failure: { error: 'invalid-request' } });
  for (const id of [1, 2, 3]) expect(session.onMessage(message(id, 'fetch'), 0)).toEqual({ do: 'begin' });
  expect(session.onMessage(message(4, 'ping'), 0)).toMatchObject({
    do: 'reject',
    failure: { error: 'limit-exceeded', retry: 'later' },
  });
  session.onResponded(2);
  expect(session.onMessage(message(4, 'ping'), 0)).toEqual({ do: 'begin' });
});

test('counts the bytes of produce requests until their responses', () => {
  const session = opened();
  expect(session.onMessage(message(1, 'produce', 900), 0)).toEqual({ do: 'begin' });
  expect(session.onMessage(message(2, 'produce', 1), 0)).toMatchObject({ do: 'reject', failure: { error: 'limit-exceeded' } });
  session.onResponded(1);
  expect(session.onMessage(message(2, 'produce', 400), 0)).toEqual({ do: 'begin' });
  expect(session.onMessage(message(3, 'produce', 400), 0)).toEqual({ do: 'begin' });
  expect(session.produceSize).toBe(800);
});

test('closes after the hello timeout, and after the longer idle timeout once open', () => {
  expect(new Session(limits, 0).onTime(5_001)).toMatchObject({ do: 'close', code: 4005, failure: { error: 'idle' } });
  const session = opened();
  expect(session.onTime(59_000)).toEqual({ do: 'nothing' });
  session.onMessage(message(1, 'ping'), 59_000);
  expect(session.onTime(100_000)).toEqual({ do: 'nothing' });
  expect(session.onTime(119_001)).toMatchObject({ do: 'close' });
  expect(session.onTime(500_000)).toEqual({ do: 'nothing' });
});

test('after goodbye, accepts only credit and lets in-flight requests finish', () => {
  const session = opened();
  expect(session.onMessage(message(1, 'fetch'), 0)).toEqual({ do: 'begin' });
  session.onGoodbye();
  for (const body of ['produce', 'ping', undefined] as const) {
    expect(session.onMessage(message(2, body), 0)).toMatchObject({ do: 'reject', failure: { error: 'shutting-down' } });
  }
  expect(session.onMessage(message(0, 'credit'), 0)).toEqual({ do: 'begin' });
  expect(session.requestsCount).toBe(1);
  session.onResponded(1);
  expect(session.requestsCount).toBe(0);
  expect(session.onMessage(message(0, 'ping'), 0)).toMatchObject({ do: 'close', failure: { error: 'unexpected-message' } });
});

test('closes a connection that sends hello after shutdown has started', () => {
  const session = new Session(limits, 0);
  session.onGoodbye();
  expect(session.onMessage(hello, 0)).toMatchObject({ do: 'close', code: 4006, failure: { error: 'shutting-down' } });
});

test('while credentials are being checked, no request starts, the fast path waits and the hello timeout still runs', () => {
  const checking = () => {
    const session = new Session(limits, 0);
    session.onMessage(hello, 0);
    return session;
  };
  expect(checking().slowPathState).toBe('busy');
  expect(checking().onMessage(message(2, 'produce'), 0)).toMatchObject({ do: 'close', code: 4003 });
  expect(checking().onLogin({ error: 'authentication-failed' })).toMatchObject({ do: 'close', code: 4115 });
  const late = checking();
  expect(late.onTime(5_001)).toMatchObject({ do: 'close', code: 4005 });
  late.onLogin(undefined);
  expect(late.isOpen).toBe(false);
});

const bodies: readonly (BodyName | undefined)[] = ['hello', 'ping', 'produce', 'credit', 'fetch', 'subscribe', undefined];
const event = fc.oneof(
  fc.record({ requestId: fc.nat(6), body: fc.constantFrom(...bodies), size: fc.nat(1000), version: fc.nat(2) }),
  fc.nat(6),
  fc.constantFrom('text', 'large', 'malformed', 'time', 'unread', 'goodbye' as const),
);

test('for any event sequence, closes at most once, does nothing afterwards and bounds in-flight requests', async () => {
  const property = fc.property(fc.array(event, { maxLength: 60, size: 'max' }), (events) => {
    const session = new Session(limits, 0);
    const inFlight = new Map<number, number>();
    let closes = 0;
    for (const [at, each] of events.entries()) {
      const verdict = feed(session, each, at * 3_000);
      if (typeof each === 'number') inFlight.delete(each);
      if (verdict === undefined) continue;
      if (closes > 0) expect(verdict).toEqual({ do: 'nothing' });
      if (verdict.do === 'close') closes += 1;
      if (verdict.do === 'begin' && typeof each === 'object' && each.body !== 'credit') {
        expect(inFlight.has(each.requestId)).toBe(false);
        inFlight.set(each.requestId, each.body === 'produce' ? each.size : 0);
      }
      expect(session.requestsCount).toBe(inFlight.size);
      expect(session.requestsCount).toBeLessThanOrEqual(limits.requestsMax);
      expect(session.produceSize).toBe([...inFlight.values()].reduce((sum, size) => sum + size, 0));
    }
    expect(closes).toBeLessThanOrEqual(1);
    expect(session.isClosing).toBe(closes === 1);
  });
  await fc.assert(property, { numRuns: 2000 });
});

function feed(session: Session, each: Incoming | number | string, nowMs: number) {
  if (typeof each === 'object') {
    const verdict = session.onMessage(each, nowMs);
    return verdict.do === 'welcome' ? session.onLogin(undefined) : verdict;
  }
  if (typeof each === 'number') return void session.onResponded(each);
  if (each === 'goodbye') return void session.onGoodbye();
  if (each === 'text') return session.onText();
  if (each === 'large') return session.onTooLarge(5000);
  if (each === 'unread') return session.onUnread();
  return each === 'time' ? session.onTime(nowMs) : session.onMalformed('x');
}

test('counts fast-path requests towards the session limits', () => {
  const session = opened();
  const fastPath = { count: 2, size: 500, hasId: false };
  expect(session.onMessage({ ...message(1, 'produce', 400), fastPath }, 0)).toMatchObject({
    do: 'reject',
    failure: { retry: 'later' },
  });
  expect(session.onMessage({ ...message(1, 'produce', 300), fastPath }, 0)).toEqual({ do: 'begin' });
  expect(session.onMessage({ ...message(2, 'ping'), fastPath }, 0)).toMatchObject({ failure: { error: 'limit-exceeded' } });
  expect(session.onMessage({ ...message(3, 'ping'), fastPath: { ...fastPath, hasId: true } }, 0)).toMatchObject({ code: 4003 });
});

test('a commit or a long poll does not keep produce requests off the fast path', () => {
  const session = new Session({ ...limits, requestsMax: 16 }, 0);
  session.onMessage(hello, 0);
  session.onLogin(undefined);
  const states = (['commitOffsets', 'fetch', 'ping'] as const).map((body, index) => {
    session.onMessage(message(index + 1, body), 0);
    return session.slowPathState;
  });
  expect(states).toEqual(['idle', 'idle', 'busy']);
});

test('reports busy unless the session is open and far from its limit on requests', () => {
  expect(new Session(limits, 0).slowPathState).toBe('busy');
  const session = opened();
  expect(session.slowPathState).toBe('idle');
  session.onMessage(message(1, 'produce'), 0);
  expect(session.slowPathState).toBe('producing');
  session.onMessage(message(2, 'fetch'), 0);
  expect(session.slowPathState).toBe('busy');
  session.onResponded(2);
  session.onResponded(1);
  expect(session.slowPathState).toBe('idle');
  session.onGoodbye();
  expect(session.slowPathState).toBe('busy');
});

test('does not treat a connection with fast-path activity as idle', () => {
  const session = opened();
  expect(session.onTime(60_001, () => 1000)).toEqual({ do: 'nothing' });
  expect(session.onTime(61_001, () => 1000)).toMatchObject({ do: 'close', failure: { error: 'idle' } });
});
