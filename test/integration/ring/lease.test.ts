import { expect, it } from 'vitest';
import { Lease } from '../../../ts/rpc/ring/lease.js';
import { ringBytes } from '../../../ts/rpc/ring/memory.js';
import { claimError, RingWriter } from '../../../ts/rpc/ring/writer.js';
import { attachRingReader, noDoorbell } from './native-ends.js';
import { capacity, counter, newRing } from './rings.js';

/** A full ring of four slots, all read but none freed. */
function fullRing(start = 0n) {
  const memory = newRing({ leaseCount: 2, start });
  const bell = counter();
  const writer = new RingWriter(memory, bell);
  const reader = attachRingReader(ringBytes(memory));
  const positions: bigint[] = [];
  for (let quarter = 0; quarter < 4; quarter++) writer.publish(writer.claim(capacity / 4 - 32), 0, 0, quarter);
  for (let slot = reader.next(); slot !== null; slot = reader.next()) positions.push(slot.position);
  return { memory, writer, reader, bell, positions: positions as [bigint, bigint, bigint, bigint] };
}

it('a lease keeps the native owner from freeing memory until it is moved or released', () => {
  const { memory, reader, positions } = fullRing(2n ** 60n);
  const lease = new Lease(memory, 1, noDoorbell);
  expect(lease.acquire(positions[1])).toBe(true);
  reader.advanceFloor(reader.readPosition());
  expect(reader.head()).toBe(positions[1]);
  lease.moveTo(positions[2]);
  reader.advanceFloor(reader.readPosition());
  expect(reader.head()).toBe(positions[2]);
  lease.release();
  reader.advanceFloor(reader.readPosition());
  expect(reader.head()).toBe(positions[0] + BigInt(capacity));
});

it('acquiring a lease below the floor fails and holds nothing', () => {
  const { memory, reader, positions } = fullRing();
  const lease = new Lease(memory, 0, noDoorbell);
  reader.advanceFloor(positions[2]);
  expect(lease.acquire(positions[1])).toBe(false);
  expect(lease.acquire(positions[2])).toBe(true);
  lease.release();
  reader.advanceFloor(reader.readPosition());
  expect(reader.head()).toBe(BigInt(capacity));
});

it('releasing a lease wakes the sleeping owner if a producer is waiting', () => {
  const { memory, writer, reader, bell, positions } = fullRing();
  const lease = new Lease(memory, 0, bell);
  lease.acquire(positions[0]);
  reader.advanceFloor(reader.readPosition());
  expect(reader.beforeSleep()).toBe(true);
  lease.release();
  expect(bell.count).toBe(0);
  lease.acquire(reader.readPosition());
  expect(writer.claim(10)).toBe(claimError.wouldBlock);
  expect(bell.count).toBe(1);
  lease.release();
  expect(bell.count).toBe(2);
});

it('misusing a lease throws', () => {
  const { memory, positions } = fullRing();
  expect(() => new Lease(memory, 2, noDoorbell)).toThrow('lease index is out of range');
  const lease = new Lease(memory, 0, noDoorbell);
  expect(() => lease.moveTo(positions[0])).toThrow('only move forward');
  lease.acquire(positions[1]);
  expect(() => lease.acquire(positions[1])).toThrow('already held');
  expect(() => lease.moveTo(positions[0])).toThrow('only move forward');
});
