import { Writer } from '@millrace/protocol/kafka/writer';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { Outbox } from './outbox.js';

/** A span of two parts. */
function spanIn(bytes: Uint8Array) {
  const half = bytes.length >> 1;
  return { size: bytes.length, parts: [bytes.subarray(0, half), bytes.subarray(half)] };
}

/** Builds a response that interleaves `head` with the records, and returns it with its expected bytes. */
function responseOf(head: Uint8Array, records: readonly Uint8Array[]) {
  const writer = new Writer();
  const whole: number[] = [];
  for (const bytes of records) {
    writer.raw(head);
    writer.span(spanIn(bytes));
    whole.push(...head, ...bytes);
  }
  writer.raw(head);
  return { encoded: writer.finish(), whole: [...whole, ...head] };
}

test('with arbitrary partial writes, sends every byte once and in order, and completes each response after its last byte', async () => {
  const bytes = fc.uint8Array({ minLength: 1, maxLength: 40 });
  const responses = fc.array(fc.tuple(bytes, fc.array(bytes, { maxLength: 4 })), { minLength: 1, maxLength: 5 });
  await fc.assert(
    fc.property(responses, fc.iterator(fc.nat(60), { minLength: Number.POSITIVE_INFINITY }), (generated, writeSizes) => {
      const outbox = new Outbox();
      const wanted: number[] = [];
      const got: number[] = [];
      const done: number[] = [];
      for (const [index, [head, records]] of generated.entries()) {
        const { encoded, whole } = responseOf(head, records);
        wanted.push(...whole);
        const end = wanted.length;
        outbox.add({
          encoded,
          sent: () => {
            expect(got.length).toBeGreaterThanOrEqual(end);
            done.push(index);
          },
        });
      }
      for (let ticks = 0; !outbox.isEmpty && ticks < 10_000; ticks++) {
        let left = writeSizes.next().value as number;
        const parts: Uint8Array[] = [];
        const collect = (_connection: number, part: Uint8Array) => void parts.push(part);
        outbox.queue({ send: collect, sendSpan: collect }, 1);
        let taken = 0;
        while (parts[taken] !== undefined && (parts[taken]?.length ?? 0) <= left) {
          const part = parts[taken++] as Uint8Array;
          left -= part.length;
          got.push(...part);
        }
        const cut = parts[taken]?.subarray(0, left) ?? new Uint8Array(0);
        got.push(...cut);
        outbox.markSent(taken, cut.length);
      }
      expect(got).toEqual(wanted);
      expect(done).toEqual(generated.map((_, index) => index));
    }),
    { numRuns: 200 },
  );
});

test('a response with records holds fetch memory until its last byte is sent', () => {
  const outbox = new Outbox();
  for (const records of [[Uint8Array.of(2, 3)], []])
    outbox.add({ encoded: responseOf(Uint8Array.of(1), records).encoded, sent: () => undefined });
  outbox.markSent(3, 0);
  expect(outbox.holdsFetchMemory).toBe(true);
  outbox.markSent(1, 0);
  expect([outbox.holdsFetchMemory, outbox.isEmpty]).toEqual([false, false]);
});

test('an empty response completes only after earlier responses', () => {
  const outbox = new Outbox();
  const done: string[] = [];
  outbox.add({ encoded: undefined, sent: () => done.push('alone') });
  expect(done).toEqual(['alone']);
  outbox.add({ encoded: responseOf(Uint8Array.of(1), []).encoded, sent: () => done.push('first') });
  outbox.add({ encoded: undefined, sent: () => done.push('second') });
  expect(done).toEqual(['alone']);
  outbox.clear();
  expect(done).toEqual(['alone', 'first', 'second']);
});
