import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { decide, initialDecision, type LifecycleEvent, type LifecycleSettings, type Phase, tickAt } from './lifecycle.js';

const settings: LifecycleSettings = {
  urls: ['a'],
  backoff: { initialMs: 100, maxMs: 5000 },
  connectTimeoutMs: 1000,
  pingTimeoutMs: 30_000,
};
const half = () => 0.5;

/** Applies each event after its delay in milliseconds. Returns the final phase and all actions. */
function runEvents(events: readonly (readonly [number, LifecycleEvent])[], from = initialDecision(0, settings)) {
  let now = 0;
  let { phase } = from;
  const actions = [from.action];
  for (const [afterMs, event] of events) {
    now += afterMs;
    const decision = decide(phase, event, now, settings, half);
    phase = decision.phase;
    if (decision.action) actions.push(decision.action);
  }
  return { phase, actions, now };
}

const opened = [0, { type: 'opened' }] as const;
const welcomed = [0, { type: 'handshake-complete', idleMsMax: 30_000 }] as const;
const lost = [0, { type: 'lost' }] as const;

test('opens after dialing and completing the handshake', () => {
  const { phase, actions } = runEvents([opened, welcomed]);
  expect([phase.name, actions]).toEqual(['open', ['dial', 'handshake']]);
});

test('backs off exponentially and resets the backoff after a successful connection', () => {
  const waits = [];
  let { phase } = initialDecision(0, settings);
  for (let index = 0; index < 8; index++) {
    phase = decide(phase, { type: 'lost' }, 0, settings, half).phase;
    waits.push(tickAt(phase));
    phase = decide(phase, { type: 'tick' }, 100_000, settings, half).phase;
  }
  expect(waits).toEqual([150, 300, 600, 1200, 2400, 3750, 3750, 3750]);
  expect(tickAt(runEvents([opened, welcomed, lost]).phase)).toBe(75);
});

test('drops the connection when dialing or the handshake times out', () => {
  expect(runEvents([[1000, { type: 'tick' }]]).actions).toEqual(['dial', 'drop']);
  expect(runEvents([opened, [1000, { type: 'tick' }]]).actions).toEqual(['dial', 'handshake', 'drop']);
  expect(runEvents([opened, [999, { type: 'tick' }]]).actions).toEqual(['dial', 'handshake']);
});

test('pings an idle connection and drops it if the server does not respond', () => {
  const tick: LifecycleEvent = { type: 'tick' };
  expect(runEvents([opened, welcomed, [10_000, tick]]).actions).toEqual(['dial', 'handshake', 'ping']);
  expect(runEvents([opened, welcomed, [10_000, tick], [20_000, tick], [10_000, tick]]).actions.at(-1)).toBe('drop');
  const heard: LifecycleEvent = { type: 'received' };
  expect(runEvents([opened, welcomed, [10_000, tick], [0, heard], [30_000, tick]]).actions.at(-1)).toBe('ping');
});

test('does not drop a silent connection when no ping is outstanding', () => {
  const tick: LifecycleEvent = { type: 'tick' };
  const heard: LifecycleEvent = { type: 'received' };
  // A hidden page gets one timer per minute, and a suspended page gets none.
  for (const late of [60_000, 10 * 3_600_000]) {
    const { phase, actions, now } = runEvents([opened, welcomed, [late, tick], [10, heard], [late, tick], [10, heard]]);
    expect(actions).toEqual(['dial', 'handshake', 'ping', 'ping']);
    expect(tickAt(phase)).toBeGreaterThan(now);
  }
  const woken = runEvents([opened, welcomed, [60_000, { type: 'wake' }], [10, tick], [10, heard], [10_000, tick]]);
  expect(woken.actions).toEqual(['dial', 'handshake', 'ping', 'ping']);
});

test('after a goodbye, drops the connection once drained and reconnects after the requested delay', () => {
  const goodbye: LifecycleEvent = { type: 'goodbye', reconnectAfterMs: 2000 };
  const { phase, actions } = runEvents([opened, welcomed, [0, goodbye], [0, { type: 'drained' }]]);
  expect([phase.name, actions.at(-1), tickAt(phase)]).toEqual(['backoff', 'drop', 2075]);
  expect(runEvents([opened, welcomed, [0, goodbye], [10_000, { type: 'tick' }]]).actions.at(-1)).toBe('drop');
});

test('a wake event skips the backoff, or pings a connection that appears open', () => {
  expect(runEvents([lost, [0, { type: 'wake' }]]).actions).toEqual(['dial', 'dial']);
  const { phase, actions } = runEvents([opened, welcomed, [0, { type: 'wake' }]]);
  expect([actions.at(-1), tickAt(phase)]).toEqual(['ping', 1000]);
});

const anyEvent: fc.Arbitrary<LifecycleEvent> = fc.oneof(
  fc.constantFrom<LifecycleEvent>(
    ...(['opened', 'drained', 'tick', 'received', 'wake', 'lost'] as const).map((type) => ({ type })),
    { type: 'handshake-complete', idleMsMax: 9000 },
    { type: 'goodbye', reconnectAfterMs: 700 },
  ),
);

test('for any event sequence, has at most one transport, always has a next tick, and stays closed once closed', () => {
  const property = fc.property(fc.array(fc.tuple(fc.integer({ min: 0, max: 40_000 }), anyEvent)), (events) => {
    let hasTransport = true;
    let now = 0;
    let phase: Phase = initialDecision(0, settings).phase;
    for (const [afterMs, event] of events) {
      // A closed transport emits no events.
      if (!hasTransport && ['opened', 'handshake-complete', 'goodbye', 'lost', 'received', 'drained'].includes(event.type))
        continue;
      now += afterMs;
      const decision = decide(phase, event, now, settings, half);
      phase = decision.phase;
      if (event.type === 'lost') hasTransport = false;
      const { action } = decision;
      if (action === 'dial') expect(hasTransport).toBe(false);
      else if (action !== undefined) expect(hasTransport).toBe(true);
      if (action === 'dial' || action === 'drop') hasTransport = action === 'dial';
      expect(hasTransport).toBe(phase.name !== 'backoff');
      expect(tickAt(phase)).toBeTypeOf('number');
    }
    const closed = decide(phase, { type: 'close' }, now, settings, half).phase;
    expect(decide(closed, { type: 'wake' }, now, settings, half)).toEqual({ phase: { name: 'closed' } });
  });
  fc.assert(property, { numRuns: 500 });
});

test('a visitor of a crowded node pings less often, reconnects at a random time, and waits longer for the next node', () => {
  const paced = { ...settings, urls: ['a', 'b'], paceMs: 9000 };
  const open = decide({ name: 'handshaking', attempt: 0, until: 1 }, welcomed[1], 0, paced, half).phase;
  const waiting = decide(open, lost[1], 2000, paced, half).phase;
  const dialing = decide(waiting, { type: 'tick' }, 3500, paced, half).phase;
  expect([open, waiting, dialing].map(tickAt)).toEqual([9000, 3500, 12_500]);
  expect([3600, 12_000].map((now) => tickAt(decide(dialing, lost[1], now, paced, half).phase))).toEqual([3600, 16_500]);
});
