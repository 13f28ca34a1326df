import { once } from 'node:events';
import { Worker } from 'node:worker_threads';
import { expect, test } from 'vitest';
import { TestServer } from './server.js';

/** Sends a frame that never comes whole, byte by byte: each wakes the net, and none has anything for JavaScript. Answers what it is told. */
const trickler = `
  const { parentPort, workerData } = require('node:worker_threads');
  const socket = require('node:net').connect({ port: workerData, host: '127.0.0.1', noDelay: true }, () => {
    socket.write(Buffer.from([0, 16, 0, 0]));
    const sendOne = () => socket.write('x', () => setImmediate(sendOne));
    sendOne();
  });
  socket.on('error', () => undefined);
  parentPort.on('message', (told) => parentPort.postMessage([told, socket.bytesWritten]));`;

const turnsOfThisThread = () => performance.nodeTiming.uvMetricsInfo.loopCount;

test('native code waits in the place of the event loop, and whoever else wakes it is heard', async () => {
  const door = new TestServer();
  const worker = new Worker(trickler, { eval: true, workerData: door.port });
  const ask = async (told: number): Promise<number> => {
    worker.postMessage(told);
    const [[answered, sent]] = await once(worker, 'message');
    expect(answered).toBe(told);
    return sent as number;
  };
  for (let round = 0; round < 500; round++) await ask(round);
  const [turns, sent] = [turnsOfThisThread(), await ask(500)];
  let now = sent;
  while (now < sent + 2000) {
    // Timers end the wait, too.
    await new Promise((resolve) => setTimeout(resolve, 20));
    now = await ask(now);
  }
  expect(door.net.counters().receivedSize).toBeGreaterThan(sent);
  expect(turnsOfThisThread() - turns).toBeLessThan((now - sent) / 4);
  await worker.terminate();
});
