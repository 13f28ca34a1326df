import { describe, expect, it } from 'vitest';
import { type Sleeper, Wakeup } from './wakeup.js';

/** A manual event loop, run one iteration at a time. */
class Loop {
  #callbacks: (() => void)[] = [];

  readonly later = (callback: () => void): void => {
    this.#callbacks.push(callback);
  };

  /** Runs the callbacks queued so far. Returns false if there were none. */
  tick(): boolean {
    const callbacks = this.#callbacks;
    this.#callbacks = [];
    for (const callback of callbacks) callback();
    return callbacks.length > 0;
  }
}

class FakeRing implements Sleeper {
  work = 0;
  isAsleep = false;

  beforeSleep(): boolean {
    this.isAsleep = this.work === 0;
    return this.isAsleep;
  }

  awake(): void {
    this.isAsleep = false;
  }
}

/** A thread with two rings that reads one slot of each per tick. */
function thread() {
  const [loop, rings] = [new Loop(), [new FakeRing(), new FakeRing()] as const];
  let ticks = 0;
  const wakeup = new Wakeup(() => {
    ticks += 1;
    for (const ring of rings) ring.work = Math.max(0, ring.work - 1);
    return rings.some((ring) => ring.work > 0);
  }, loop.later);
  for (const ring of rings) wakeup.consume(ring);
  return { loop, rings, wakeup, ticks: () => ticks };
}

describe('Wakeup', () => {
  it('yields to other events between ticks and sleeps when no work is left', () => {
    const { loop, rings, wakeup, ticks } = thread();
    expect(rings.map((ring) => ring.isAsleep)).toEqual([true, true]);
    const before = ticks();
    rings[0].work = 3;
    wakeup.wake();
    expect([ticks() - before, rings[0].isAsleep, rings[1].isAsleep]).toEqual([1, false, false]);
    expect([loop.tick(), loop.tick(), loop.tick()]).toEqual([true, true, false]);
    expect([ticks() - before, rings[0].isAsleep, rings[1].isAsleep]).toEqual([3, true, true]);
  });

  it('stays awake when work arrives while it is going to sleep', () => {
    const { loop, rings, wakeup } = thread();
    const asleep = rings[1].beforeSleep.bind(rings[1]);
    rings[1].beforeSleep = () => {
      rings[1].beforeSleep = asleep;
      rings[1].work = 1;
      return asleep();
    };
    wakeup.wake();
    expect(rings.map((ring) => ring.isAsleep)).toEqual([false, false]);
    expect(loop.tick()).toBe(true);
    expect(rings.map((ring) => [ring.work, ring.isAsleep])).toEqual([
      [0, true],
      [0, true],
    ]);
  });

  it('runs one more tick when woken during a tick', () => {
    const loop = new Loop();
    let ticks = 0;
    const wakeup: Wakeup = new Wakeup(() => {
      ticks += 1;
      if (ticks === 1) wakeup.wake();
      return false;
    }, loop.later);
    wakeup.wake();
    expect(ticks).toBe(1);
    expect([loop.tick(), loop.tick()]).toEqual([true, false]);
    expect(ticks).toBe(2);
  });

  it('does nothing once stopped', () => {
    const { loop, rings, wakeup, ticks } = thread();
    rings[0].work = 5;
    wakeup.wake();
    const before = ticks();
    wakeup.stop();
    loop.tick();
    wakeup.wake();
    expect(ticks()).toBe(before);
  });
});
