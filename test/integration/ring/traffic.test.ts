import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { attachRingWriter } from '../../../ts/native/ring.js';
import { ringBytes } from '../../../ts/rpc/ring/memory.js';
import { RingReader } from '../../../ts/rpc/ring/reader.js';
import { claimError, RingWriter } from '../../../ts/rpc/ring/writer.js';
import { attachRingReader, noDoorbell } from './native-ends.js';
import { capacity, newRing, pattern } from './rings.js';

// Sends the same random traffic from TypeScript to Rust and back, to check that both implementations agree.

const size = fc.oneof(fc.nat(200), fc.nat(capacity / 8), fc.integer({ min: capacity / 8, max: capacity / 4 + 1 }));
const step = fc.oneof(
  { weight: 4, arbitrary: fc.record({ do: fc.constant('put' as const), size }) },
  { weight: 1, arbitrary: fc.record({ do: fc.constant('hole' as const), size }) },
  { weight: 4, arbitrary: fc.record({ do: fc.constant('take' as const) }) },
  { weight: 1, arbitrary: fc.record({ do: fc.constant('free' as const) }) },
);
const start = fc.constantFrom(0n, 2n ** 53n - 4096n, 2n ** 62n);
const steps = fc.array(step, { maxLength: 200 });

interface Taken {
  readonly requestId: number;
  readonly target: number;
  readonly flags: number;
  readonly payload: Uint8Array;
}

/** The writer and reader operations of one direction. */
interface Direction {
  /** Returns false if the payload does not fit now. */
  put(requestId: number, payload: Uint8Array): boolean;
  /** The addon does not export a call that aborts a claim. */
  hole?(size: number): void;
  take(): Taken | undefined;
  free(): void;
}

function run(ring: Direction, plan: readonly { readonly do: string; readonly size?: number }[]): void {
  const sent: { requestId: number; size: number }[] = [];
  for (const [requestId, { do: action, size: wanted = 0 }] of plan.entries()) {
    if (action === 'put') {
      if (ring.put(requestId, pattern(wanted, requestId))) sent.push({ requestId, size: wanted });
    } else if (action === 'hole') ring.hole?.(wanted);
    else if (action === 'take') takeOne(ring, sent);
    else ring.free();
  }
  while (sent.length > 0) takeOne(ring, sent);
  expect(ring.take()).toBeUndefined();
}

function takeOne(ring: Direction, sent: { requestId: number; size: number }[]): void {
  const [expected, taken] = [sent.shift(), ring.take()];
  expect(taken?.requestId).toBe(expected?.requestId);
  if (taken === undefined || expected === undefined) return;
  expect([taken.target, taken.flags]).toEqual([targetOf(taken.requestId), flagsOf(taken.requestId)]);
  expect(Buffer.compare(taken.payload, pattern(expected.size, expected.requestId))).toBe(0);
}

const targetOf = (requestId: number): number => (requestId * 2_654_435_761) >>> 0;
const flagsOf = (requestId: number): number => ~requestId >>> 0;

function fromTypescript(first: bigint): Direction {
  const memory = newRing({ start: first });
  const writer = new RingWriter(memory, noDoorbell);
  const reader = attachRingReader(ringBytes(memory));
  const claim = (payloadSize: number) => {
    const at = writer.claim(payloadSize);
    expect(at === claimError.tooLarge).toBe(payloadSize > capacity / 4);
    return at;
  };
  return {
    put(requestId, payload) {
      const at = claim(payload.length);
      if (at < 0) return false;
      writer.data.set(payload, at);
      writer.publish(at, targetOf(requestId), flagsOf(requestId), requestId);
      return true;
    },
    hole(payloadSize) {
      const at = claim(payloadSize);
      if (at >= 0) writer.abort(at);
    },
    take() {
      const slot = reader.next();
      return slot === null ? undefined : { ...slot, requestId: Number(slot.requestId) };
    },
    free: () => reader.advanceFloor(reader.readPosition()),
  };
}

function fromRust(first: bigint): Direction {
  const memory = newRing({ start: first });
  const writer = attachRingWriter(ringBytes(memory));
  const reader = new RingReader(memory, noDoorbell);
  return {
    put(requestId, payload) {
      const error = writer.put(targetOf(requestId), flagsOf(requestId), requestId, payload);
      expect(error === 'too-large').toBe(payload.length > capacity / 4);
      return typeof error === 'boolean';
    },
    take() {
      const slot = reader.next();
      return slot && { ...slot, payload: reader.data.slice(slot.offset, slot.offset + slot.size) };
    },
    free: () => reader.free(),
  };
}

it('Rust reads what TypeScript writes', async () => {
  await fc.assert(
    fc.property(start, steps, (first, plan) => run(fromTypescript(first), plan)),
    { numRuns: 150 },
  );
});

it('TypeScript reads what Rust writes', async () => {
  await fc.assert(
    fc.property(start, steps, (first, plan) => run(fromRust(first), plan)),
    { numRuns: 150 },
  );
});

it('both writers reject the same claims', async () => {
  await fc.assert(
    fc.property(fc.array(size, { maxLength: 60 }), (sizes) => {
      const [one, other] = [fromTypescript(0n), fromRust(0n)];
      for (const [requestId, payloadSize] of sizes.entries()) {
        const payload = pattern(payloadSize, requestId);
        expect(one.put(requestId, payload)).toBe(other.put(requestId, payload));
      }
    }),
    { numRuns: 50 },
  );
});

it('both readers are drained when the producer ends', () => {
  const memory = newRing();
  new RingWriter(memory, noDoorbell).end();
  expect(attachRingReader(ringBytes(memory)).isDrained()).toBe(true);
  expect(new RingReader(memory, noDoorbell).isDrained()).toBe(true);
});

it('both writers reject claims after the reader closes', () => {
  const memory = newRing();
  new RingReader(memory, noDoorbell).close();
  expect(new RingWriter(memory, noDoorbell).claim(1)).toBe(claimError.closed);
  expect(attachRingWriter(ringBytes(memory)).put(0, 0, 0, new Uint8Array(1))).toBe('closed');
});
