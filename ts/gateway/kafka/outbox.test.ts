import fc from 'fast-check';
import { expect, test } from 'vitest';
import type { HeldChunk } from '../../model/ports.js';
import { Writer } from '../../wire/kafka/writer.js';
import type { RereadChunks } from '../operations/fetch-types.js';
import { Outbox, type PartSink } from './outbox.js';

/** A span of two chunks. The second is periodically evicted from memory, and re-reading always succeeds. */
function spanIn(bytes: Uint8Array) {
  const half = bytes.length >> 1;
  let reads = 0;
  const chunks = [
    { size: half, isOwn: false, bytes: () => bytes.subarray(0, half) },
    { size: bytes.length - half, isOwn: false, bytes: () => (++reads % 3 === 1 ? undefined : bytes.subarray(half)) },
  ];
  const third = Math.floor(bytes.length / 3);
  const reread = () => ({
    chunks: [bytes.subarray(0, third), bytes.subarray(third)].map((part) => ({
      size: part.length,
      isOwn: true,
      bytes: () => part,
    })),
    release: () => undefined,
  });
  return { size: bytes.length, chunks, reread: (done: (reread: RereadChunks) => void) => done(reread()) };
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

test('with arbitrary partial writes, sends every byte once and in order, and completes each response after its last byte', () => {
  const bytes = fc.uint8Array({ minLength: 1, maxLength: 40 });
  const responses = fc.array(fc.tuple(bytes, fc.array(bytes, { maxLength: 4 })), { minLength: 1, maxLength: 5 });
  fc.assert(
    fc.property(responses, fc.infiniteStream(fc.nat(60)), (generated, writeSizes) => {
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
        const collect = (part: Uint8Array) => void parts.push(part);
        const isWhole = outbox.queue({
          send: collect,
          sendRecords: collect,
          sendSpan: collect,
          sendFile: () => expect.unreachable(),
        });
        let taken = 0;
        while (parts[taken] !== undefined && (parts[taken]?.length ?? 0) <= left) {
          const part = parts[taken++] as Uint8Array;
          left -= part.length;
          got.push(...part);
        }
        const cut = parts[taken]?.subarray(0, left) ?? new Uint8Array(0);
        got.push(...cut);
        outbox.markSent(taken, cut.length);
        if (!isWhole && taken === parts.length) outbox.restore((isRestored) => expect(isRestored).toBe(true));
      }
      expect(got).toEqual(wanted);
      expect(done).toEqual(generated.map((_, index) => index));
    }),
    { numRuns: 200 },
  );
});

test('resumes a file region where the socket stopped, and re-reads it if it cannot be sent from the file', () => {
  const outbox = new Outbox();
  const records = new Uint8Array(10_000).map((_, at) => at);
  let releaseCount = 0;
  const fileRegion: HeldChunk = {
    size: records.length,
    isOwn: false,
    bytes: () => undefined,
    get location() {
      return releaseCount === 0 ? { file: 7, position: 5000 } : undefined;
    },
    release: () => {
      releaseCount += 1;
    },
  };
  const reread = (done: (reread: RereadChunks | undefined) => void) =>
    done({ chunks: [{ size: records.length, isOwn: true, bytes: () => records }], release: () => undefined });
  const span = { size: records.length, chunks: [fileRegion], reread };
  const writer = new Writer();
  writer.raw(Uint8Array.of(1, 2));
  writer.span(span);
  let isSent = false;
  const sent = () => {
    isSent = true;
  };
  outbox.add({ encoded: writer.finish(), sent });
  const writes: unknown[] = [];
  const spans: Uint8Array[] = [];
  const sink: PartSink = {
    send: (bytes) => void writes.push(bytes.length),
    sendRecords: () => expect.unreachable(),
    sendSpan: (bytes) => void spans.push(bytes),
    sendFile: (place, size) => void writes.push({ ...place, size }),
  };
  expect(outbox.queue(sink)).toBe(true);
  outbox.markSent(1, 4000);
  expect(outbox.queue(sink)).toBe(true);
  expect(writes).toEqual([2, { file: 7, position: 5000, size: 10_000 }, { file: 7, position: 9000, size: 6000 }]);
  // The socket layer reported that it cannot send from the file.
  outbox.markSent(0, 1000);
  outbox.restore((isRestored) => expect(isRestored).toBe(true));
  expect(releaseCount).toBe(1);
  expect(outbox.queue(sink)).toBe(true);
  expect(spans).toEqual([records.subarray(5000)]);
  outbox.markAllSent();
  expect(isSent).toBe(true);
});

test('an empty response completes only after earlier responses', () => {
  const outbox = new Outbox();
  const done: string[] = [];
  outbox.add({ encoded: undefined, sent: () => done.push('alone') });
  expect(done).toEqual(['alone']);
  outbox.add({ encoded: responseOf(Uint8Array.of(1), []).encoded, sent: () => done.push('first') });
  outbox.add({ encoded: undefined, sent: () => done.push('second') });
  expect(done).toEqual(['alone']);
  outbox.drop();
  expect(done).toEqual(['alone', 'first', 'second']);
});
