import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { type LiveReader, LiveSet } from './live-set.js';

/** A reader with `credit` bytes of credit, of which it takes up to `ahead` per grant. */
class Reader implements LiveReader {
  liveIndex = -1;
  readonly aheadMax = Number.POSITIVE_INFINITY;
  credit: number;
  received = 0;
  readonly ahead: number;

  constructor(credit: number, ahead: number) {
    this.credit = credit;
    this.ahead = ahead;
  }

  renew(left: number, size: number): number {
    this.credit += left;
    if (this.credit < size) return 0;
    const granted = Math.max(size, Math.min(this.credit, this.ahead));
    this.credit -= granted;
    return granted;
  }

  renewAhead(left: number): number {
    this.credit += left;
    const granted = Math.min(this.credit, this.ahead);
    this.credit -= granted;
    return granted;
  }

  refund(left: number): void {
    this.credit += left;
  }
}

const command = fc.oneof(
  fc.integer({ min: 1, max: 50 }).map((size) => ({ publish: size })),
  fc.record({ credit: fc.nat(200), ahead: fc.nat(100) }).map((add) => ({ add })),
  fc.nat(10).map((index) => ({ remove: index })),
  fc
    .record({ size: fc.integer({ min: 1, max: 60 }), used: fc.double({ min: 0, max: 1, noNaN: true }) })
    .map((ahead) => ({ ahead })),
);

test('live readers always have credit for what is published, and unused grants are refunded', () => {
  const property = fc.property(fc.array(command, { maxLength: 100, size: 'max' }), (commands) => {
    const set = new LiveSet<Reader>();
    const members = new Map<Reader, number>();
    const expectRemoved = (reader: Reader) => {
      expect([reader.liveIndex, reader.credit]).toEqual([-1, members.get(reader)]);
      members.delete(reader);
    };
    for (const each of commands) {
      if ('add' in each) {
        const reader = new Reader(each.add.credit, each.add.ahead);
        members.set(reader, each.add.credit);
        set.add(reader);
      } else if ('remove' in each) {
        const reader = [...members.keys()][each.remove];
        if (reader === undefined) continue;
        set.remove(reader);
        expectRemoved(reader);
      } else if ('ahead' in each) {
        // Publishing within this allowance consults no reader.
        const allowance = set.grantAhead(each.ahead.size);
        if (members.size === 0) continue;
        expect(allowance).toBeLessThanOrEqual(Math.min(...members.values()));
        const size = Math.floor(allowance * each.ahead.used);
        set.onPublished(size);
        for (const [reader, credit] of members) members.set(reader, credit - size);
      } else {
        const canPay = [...members].filter(([, credit]) => credit >= each.publish).map(([reader]) => reader);
        for (const reader of set.prepare(each.publish)) expectRemoved(reader);
        expect([set.readers.length, canPay.filter((reader) => !set.readers.includes(reader))]).toEqual([canPay.length, []]);
        set.onPublished(each.publish);
        for (const [reader, credit] of members) members.set(reader, credit - each.publish);
      }
      expect(set.count).toBe(members.size);
      expect(set.readers.findIndex(({ liveIndex }, index) => liveIndex !== index)).toBe(-1);
    }
    for (const reader of [...members.keys()]) {
      set.remove(reader);
      expectRemoved(reader);
    }
  });
  fc.assert(property, { numRuns: 2000 });
});
