import { expect, test } from 'vitest';
import { FragmentMemory, MessageAssembler, slowFrameMs } from './message-assembler.js';

const [binary, first, middle, last, text, close] = [0x82, 0x02, 0x00, 0x80, 0x81, 0x88];
const bytes = (...values: readonly number[]) => Uint8Array.from(values);

function harness(messageSizeMax = 100, sizeMax = 100) {
  const memory = new FragmentMemory(sizeMax);
  const evicted: string[] = [];
  const assemblerOf = (name: string) => new MessageAssembler(messageSizeMax, memory, () => evicted.push(name));
  return { memory, evicted, assembler: assemblerOf('first'), other: assemblerOf('other') };
}

test('assembles fragments into one message and releases their memory', () => {
  const { memory, assembler } = harness();
  expect(assembler.onFrame(first, bytes(1, 2), 0)).toEqual({ do: 'nothing' });
  expect(assembler.onFrame(middle, bytes(3), 0)).toEqual({ do: 'nothing' });
  expect(memory.size).toBe(3);
  expect(assembler.onFrame(last, bytes(4), 0)).toEqual({ do: 'message', isBinary: true, bytes: bytes(1, 2, 3, 4) });
  expect(memory.size).toBe(0);
  expect(assembler.onFrame(text, bytes(5), 0)).toMatchObject({ do: 'message', isBinary: false });
});

test('copies fragments, so their receive buffer can be reused', () => {
  const { assembler } = harness();
  const memory = bytes(1, 2);
  assembler.onFrame(first, memory, 0);
  memory.fill(9);
  expect(assembler.onFrame(last, bytes(3), 0)).toMatchObject({ bytes: bytes(1, 2, 3) });
});

test('a message may exceed the budget if it is the only user; others are rejected meanwhile', () => {
  const { memory, assembler, other } = harness(1000, 100);
  expect(assembler.onFrame(first, new Uint8Array(90), 0)).toEqual({ do: 'nothing' });
  expect(other.onFrame(first, new Uint8Array(20), 0)).toMatchObject({ do: 'fail', code: 1013 });
  other.reset();
  expect(assembler.onFrame(middle, new Uint8Array(500), 0)).toEqual({ do: 'nothing' });
  expect(assembler.onFrame(middle, new Uint8Array(500), 0)).toMatchObject({ do: 'fail', code: 1009 });
  assembler.reset();
  expect(memory.size).toBe(0);
});

test('evicts a fragmented message for another only after it has taken too long', () => {
  const { memory, evicted, assembler, other } = harness();
  assembler.onFrame(first, new Uint8Array(90), 0);
  // Sending more fragments does not reset the timer.
  assembler.onFrame(middle, bytes(1), slowFrameMs);
  expect(other.onFrame(first, new Uint8Array(20), slowFrameMs)).toMatchObject({ do: 'fail', code: 1013 });
  other.reset();
  expect(evicted).toEqual([]);
  expect(other.onFrame(first, new Uint8Array(20), slowFrameMs + 1)).toEqual({ do: 'nothing' });
  expect(evicted).toEqual(['first']);
  assembler.reset();
  expect(memory.size).toBe(20);
});

test('evicts nothing if that would not free enough memory', () => {
  const { memory, evicted, assembler, other } = harness();
  const third = new MessageAssembler(100, memory, () => evicted.push('third'));
  assembler.onFrame(first, new Uint8Array(20), 0);
  other.onFrame(first, new Uint8Array(70), slowFrameMs);
  expect(third.onFrame(first, new Uint8Array(50), slowFrameMs + 1)).toMatchObject({ do: 'fail', code: 1013 });
  third.reset();
  expect(evicted).toEqual([]);
  expect(third.onFrame(first, new Uint8Array(30), slowFrameMs + 1)).toEqual({ do: 'nothing' });
  expect(evicted).toEqual(['first']);
  expect(memory.size).toBe(100);
});

test('echoes the code of a valid Close frame and fails a malformed one', () => {
  const { assembler } = harness();
  expect(assembler.onFrame(close, bytes(3, 232), 0)).toEqual({ do: 'end', code: 1000 });
  expect(assembler.onFrame(close, bytes(3), 0)).toMatchObject({ do: 'fail', code: 1002 });
  expect(assembler.onFrame(binary, bytes(1), 0)).toMatchObject({ do: 'message' });
});
