import { expect, test } from 'vitest';
import { parseRecord } from './new-records.js';

test('rejects values that cannot be stored exactly, and names the field', () => {
  const deep = JSON.parse('['.repeat(400_000) + ']'.repeat(400_000));
  expect(parseRecord({ value: deep }, 0)).toEqual({ ok: false, error: 'value: the JSON is nested too deeply' });
  expect(parseRecord({ key: 2 ** 60 }, 0)).toMatchObject({ ok: false, error: expect.stringMatching(/^key: a number beyond/) });
  expect(parseRecord({ headers: { h: [2 ** 60] } }, 0)).toMatchObject({
    ok: false,
    error: expect.stringMatching(/^header h: a number/),
  });
});

test('accepts only strings that are entirely valid base64', () => {
  const parse = (text: string) => parseRecord({ value: text, encoding: 'base64' }, 0);
  for (const good of ['', '/w==', '/w', 'aGVsbG8=']) expect(parse(good)).toMatchObject({ ok: true });
  for (const bad of ['order-12', 'hello world!', 'a', '/w==x']) {
    expect(parse(bad)).toEqual({ ok: false, error: 'value: not valid base64' });
  }
});
