import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { InputError } from '../input.js';
import { LineSplitter } from './lines.js';

function splitLines(chunks: readonly Buffer[], endsInput = true): string[] {
  const received: string[] = [];
  const lines = new LineSplitter((bytes, from, end, number) => {
    received.push(Buffer.from(bytes.subarray(from, end)).toString('latin1'));
    expect(number).toBe(received.length);
  });
  for (const chunk of chunks) lines.push(chunk);
  if (endsInput) lines.end();
  expect(lines.size).toBe(chunks.reduce((sum, { length }) => sum + length, 0));
  return received;
}

test('yields the same lines however the input is chunked', async () => {
  const letter = fc.constantFrom('\n', 'a', 'b', '\r', '\n', 'x'.repeat(60), '\xff');
  const text = fc.array(letter, { maxLength: 60 }).map((letters) => letters.join(''));
  const property = fc.property(fc.array(text, { maxLength: 8 }), (texts) => {
    const whole = texts.join('');
    const expected = whole.split('\n');
    const isEnded = expected.at(-1) === '';
    expect(splitLines(texts.map((part) => Buffer.from(part, 'latin1')))).toEqual(isEnded ? expected.slice(0, -1) : expected);
    expect(
      splitLines(
        texts.map((part) => Buffer.from(part, 'latin1')),
        false,
      ),
    ).toEqual(expected.slice(0, -1));
  });
  await fc.assert(property, { numRuns: 300 });
});

test('rejects an unterminated line before it exhausts memory', () => {
  const lines = new LineSplitter(() => undefined);
  const chunk = Buffer.alloc(16 << 20, 'x');
  lines.push(Buffer.from('one\n'));
  expect(() => {
    for (let count = 0; count < 5; count++) lines.push(chunk);
  }).toThrow(new InputError(`line 2 has more than ${64 << 20} bytes`));
});
