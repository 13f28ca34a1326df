import { MessageChannel, type MessagePort } from 'node:worker_threads';
import { expect, onTestFinished, test } from 'vitest';
import { ThreadChannel } from './thread-channel.js';

function connect<Api extends object>(served: Api, transferList?: Parameters<ThreadChannel['serve']>[1]) {
  const { port1, port2 } = new MessageChannel();
  onTestFinished(() => port1.close());
  new ThreadChannel(port2).serve(served, transferList);
  const { call, send } = new ThreadChannel<Api>(port1, { keepsThreadAlive: true, closedResult: 'closed' });
  return { call, send, serverPort: port2 };
}

test('calls of all kinds start in order, and each gets its own result', async () => {
  const seen: string[] = [];
  const { call, send } = connect({
    note: (text: string): void => void seen.push(text),
    slow: (text: string) => new Promise<number>((resolve) => setImmediate(resolve, seen.push(text))),
    withCallback: (text: string, done: (count: number) => void): void => done(seen.push(text)),
    quick: (text: string) => seen.push(text),
  });
  send.note('a');
  const results = [call.slow('b'), new Promise((resolve) => send.withCallback('c', resolve)), call.quick('d')];
  expect(await Promise.all(results)).toEqual([2, 3, 4]);
  expect(seen).toEqual(['a', 'b', 'c', 'd']);
});

test('ports in the arguments and the listed buffers of a result are transferred', async () => {
  const bytes = Uint8Array.of(1, 2);
  const read = (port: MessagePort) => {
    port.close();
    return bytes;
  };
  const { call } = connect({ read }, (result: typeof bytes) => [result.buffer]);
  expect(await call.read(new MessageChannel().port1)).toEqual(Uint8Array.of(1, 2));
  expect(bytes.length).toBe(0);
});

test('the listed buffers of the arguments are transferred', async () => {
  const { port1, port2 } = new MessageChannel();
  onTestFinished(() => port1.close());
  const bytes = Uint8Array.of(1, 2);
  const served = { sizeOf: (each: Uint8Array) => each.length };
  new ThreadChannel(port2).serve(served);
  const { call } = new ThreadChannel<typeof served>(port1, { keepsThreadAlive: true, movedBuffers: () => [bytes.buffer] });
  expect([await call.sizeOf(bytes), bytes.length]).toEqual([2, 0]);
});

test('a call whose arguments cannot be copied rejects, and later calls work', async () => {
  const { call } = connect({ echo: (value: unknown) => value });
  await expect(call.echo(Symbol())).rejects.toThrow('could not be cloned');
  expect(await call.echo(1)).toBe(1);
});

test('when the port closes, calls in flight and later calls get the closed result', async () => {
  const { call, serverPort } = connect({ hang: () => new Promise(() => undefined) });
  const inFlight = call.hang();
  serverPort.close();
  expect(await inFlight).toBe('closed');
  expect(await call.hang()).toBe('closed');
});
