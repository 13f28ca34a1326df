import { Duplex, PassThrough } from 'node:stream';
import { setImmediate as settle } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { LimitedInput } from './limited-input.js';

test.each([1, 1000])('input stops at the limit and loses nothing, with a server that buffers %i bytes', async (highWaterMark) => {
  let received = '';
  const write = (chunk: Buffer, _: string, done: () => void) => {
    received += chunk;
    queueMicrotask(done);
  };
  const client = new PassThrough();
  const input = new LimitedInput(client, new Duplex({ highWaterMark, write, read: () => undefined }));
  input.limit(4);
  for (const chunk of ['abc', 'def', 'ghi', 'jkl']) {
    client.write(chunk);
    await settle();
  }
  expect(received).toBe('abcd');
  input.lift();
  await settle();
  expect(received).toBe('abcdefghijkl');
});
