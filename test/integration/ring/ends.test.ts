import { describe, expect, it } from 'vitest';
import { layout } from '../../../ts/rpc/ring/layout.js';
import type { RingMemory } from '../../../ts/rpc/ring/memory.js';
import { RingReader } from '../../../ts/rpc/ring/reader.js';
import { claimError, RingWriter } from '../../../ts/rpc/ring/writer.js';
import { noDoorbell } from './native-ends.js';
import { capacity, counter, newRing, pattern } from './rings.js';

interface Ends {
  readonly memory: RingMemory;
  readonly writer: RingWriter;
  readonly reader: RingReader;
  readonly producerBell: { count: number };
  readonly consumerBell: { count: number };
}

function ends(start = 0n): Ends {
  const [producerBell, consumerBell, memory] = [counter(), counter(), newRing({ start })];
  const writer = new RingWriter(memory, consumerBell);
  return { memory, writer, reader: new RingReader(memory, producerBell), producerBell, consumerBell };
}

function put(writer: RingWriter, size: number, requestId: number): void {
  const claim = writer.claim(size);
  expect(claim).toBeGreaterThanOrEqual(0);
  settle(writer, claim, size, requestId);
}

function settle(writer: RingWriter, claim: number, size: number, requestId: number): void {
  writer.data.set(pattern(size, requestId), claim);
  writer.publish(claim, 3, 0xf000_0001, requestId);
}

function take(reader: RingReader): number | undefined {
  const slot = reader.next();
  if (slot === undefined) return undefined;
  const payload = reader.data.subarray(slot.offset, slot.offset + slot.size);
  expect(Buffer.compare(payload, pattern(slot.size, slot.requestId))).toBe(0);
  return slot.requestId;
}

function takeAll(reader: RingReader): number[] {
  const requestIds: number[] = [];
  for (let requestId = take(reader); requestId !== undefined; requestId = take(reader)) requestIds.push(requestId);
  return requestIds;
}

/** A payload whose slot takes exactly this many bytes. */
const payloadFor = (slot: number): number => slot - layout.slotHeaderSize;

describe('the TypeScript ring writer and reader', () => {
  it('carry all fields of a slot', () => {
    const { writer, reader } = ends();
    settle(writer, writer.claim(100), 100, Number.MAX_SAFE_INTEGER);
    expect(reader.next()).toEqual({ offset: 32, size: 100, target: 3, flags: 0xf000_0001, requestId: Number.MAX_SAFE_INTEGER });
    expect(reader.next()).toBeUndefined();
  });

  it('deliver slots in claim order even if published out of order', () => {
    const { writer, reader } = ends();
    const claims = [0, 1, 2, 3].map((requestId) => ({ requestId, claim: writer.claim(50) }));
    for (const requestId of [2, 1]) settle(writer, claims[requestId]?.claim ?? -1, 50, requestId);
    expect(takeAll(reader)).toEqual([]);
    settle(writer, claims[0]?.claim ?? -1, 50, 0);
    expect(takeAll(reader)).toEqual([0, 1, 2]);
    settle(writer, claims[3]?.claim ?? -1, 50, 3);
    expect(takeAll(reader)).toEqual([3]);
  });

  it('skip aborted claims at any position', () => {
    const { writer, reader } = ends();
    const hole = writer.claim(500);
    put(writer, 10, 1);
    writer.abort(hole);
    put(writer, 10, 2);
    writer.abort(writer.claim(10));
    expect(takeAll(reader)).toEqual([1, 2]);
    expect(reader.beforeSleep()).toBe(true);
  });

  it('never split a slot at the end of the data area', () => {
    const { writer, reader } = ends();
    for (const requestId of [0, 1, 2]) put(writer, payloadFor(capacity / 4), requestId);
    put(writer, payloadFor(capacity / 4 - 64), 3);
    expect(takeAll(reader)).toEqual([0, 1, 2, 3]);
    reader.free();
    put(writer, 100, 4);
    expect(reader.next()?.offset).toBe(layout.slotHeaderSize);
  });

  it('fill the ring to the last byte across several wrap-arounds', () => {
    const { writer, reader } = ends();
    for (let cycle = 0; cycle < 3; cycle++) {
      for (let quarter = 0; quarter < 4; quarter++) put(writer, payloadFor(capacity / 4), quarter);
      expect(writer.claim(0)).toBe(claimError.wouldBlock);
      expect(takeAll(reader)).toEqual([0, 1, 2, 3]);
      reader.free();
    }
  });

  it('reject an oversize claim, and every claim after close', () => {
    const { writer, reader, producerBell } = ends();
    expect(writer.claim(capacity / 4 + 1)).toBe(claimError.tooLarge);
    const claim = writer.claim(capacity / 4);
    reader.close();
    expect(producerBell.count).toBe(1);
    expect(writer.claim(0)).toBe(claimError.closed);
    settle(writer, claim, capacity / 4, 1);
    expect(takeAll(reader)).toEqual([1]);
  });
});

describe('a blocked claim', () => {
  it('wakes the producer once it fits, and not before', () => {
    const { writer, reader, producerBell } = ends();
    for (let requestId = 0; requestId < 64; requestId++) put(writer, payloadFor(1024), requestId);
    expect(writer.claim(payloadFor(2048))).toBe(claimError.wouldBlock);
    take(reader);
    reader.free();
    expect(producerBell.count).toBe(0);
    take(reader);
    reader.free();
    expect(producerBell.count).toBe(1);
    put(writer, payloadFor(2048), 64);
    take(reader);
    reader.free();
    expect(producerBell.count).toBe(1);
  });

  it('stays recorded when a smaller claim succeeds', () => {
    const { writer, reader, producerBell } = ends();
    for (let requestId = 0; requestId < 63; requestId++) put(writer, payloadFor(1024), requestId);
    expect(writer.claim(payloadFor(3072))).toBe(claimError.wouldBlock);
    put(writer, payloadFor(512), 63);
    for (let freed = 0; freed < 3; freed++) {
      take(reader);
      reader.free();
    }
    expect(producerBell.count).toBe(1);
  });

  it('wakes the producer as soon as the smallest of several fits', () => {
    const { writer, reader, producerBell } = ends();
    for (let requestId = 0; requestId < 64; requestId++) put(writer, payloadFor(1024), requestId);
    expect(writer.claim(payloadFor(1024))).toBe(claimError.wouldBlock);
    expect(writer.claim(payloadFor(8192))).toBe(claimError.wouldBlock);
    take(reader);
    reader.free();
    expect(producerBell.count).toBe(1);
  });
});

describe('the doorbell', () => {
  it('rings only if the consumer is asleep', () => {
    const { writer, reader, consumerBell } = ends();
    put(writer, 10, 1);
    expect(reader.beforeSleep()).toBe(false);
    put(writer, 10, 2);
    expect(consumerBell.count).toBe(0);
    expect(takeAll(reader)).toEqual([1, 2]);
    expect(reader.beforeSleep()).toBe(true);
    put(writer, 10, 3);
    expect(consumerBell.count).toBe(1);
    reader.awake();
    put(writer, 10, 4);
    expect(consumerBell.count).toBe(1);
  });

  it('rings when the producer ends', () => {
    const { writer, reader, consumerBell } = ends();
    expect(reader.beforeSleep()).toBe(true);
    expect(reader.isDrained()).toBe(false);
    writer.end();
    expect([consumerBell.count, reader.isDrained()]).toEqual([1, true]);
  });
});

describe('invalid ring memory', () => {
  it('is rejected', () => {
    const memory = newRing();
    expect(() => new RingWriter({ ...memory, byteOffset: memory.byteOffset === 0 ? 4096 : 0 }, noDoorbell)).toThrow(
      'does not contain a ring',
    );
    expect(() => new RingWriter({ ...memory, capacity: capacity / 2 }, noDoorbell)).toThrow('capacity does not match');
    expect(() => new RingReader(newRing({ leaseCount: 1 }), noDoorbell)).toThrow('consumed by native code');
    expect(() => newRing({ capacity: 100_000 })).toThrow('multiple of 64 KiB');
    expect(() => newRing({ leaseCount: 65 })).toThrow('lease');
  });
});
