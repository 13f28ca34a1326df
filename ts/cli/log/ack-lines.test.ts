import { PassThrough } from 'node:stream';
import { expect, test } from 'vitest';
import type { Ack } from '../../native/log.js';
import type { Terminal } from '../command.js';
import { AckLines } from './ack-lines.js';

const ack: Ack = { partition: 0, requestId: 0, base: 0, next: 1, crc: 0 } as Ack;

test('a wait on a slow stdout reader ends when the input is destroyed', async () => {
  const terminal = { bytes: () => new Promise<void>(() => undefined) } as Partial<Terminal> as Terminal;
  const input = new PassThrough();
  // Use a long topic name so that a few acks exceed the buffer limit.
  const acks = new AckLines(terminal, 't'.repeat(1 << 20), undefined, input);
  for (let count = 0; count < 64; count++) acks.add(0, ack);
  acks.write();
  const { backpressure } = acks;
  expect(backpressure).toBeInstanceOf(Promise);
  input.destroy();
  await backpressure;
});
