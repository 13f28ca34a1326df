// Closes doorbells, wake-ups and workers in every order. The process must reach its last line and exit by itself.
import { once } from 'node:events';
import { Worker } from 'node:worker_threads';
import { createDoorbell, openDoorbell, watchDoorbell, watchEvent } from '#ts/native/wakeup';

const dist = new URL('../../../../dist/', import.meta.url).href;

const workerSource = `
  import { parentPort, workerData } from 'node:worker_threads';
  const { openDoorbell, watchDoorbell } = await import(new URL('native/wakeup.js', workerData.dist).href);
  const bell = openDoorbell(workerData.bell);
  const watch = watchDoorbell(bell, () => {
    if (workerData.end === 'throws in its callback') throw new Error('on purpose');
    if (workerData.end === 'exits in its callback') process.exit(0);
    if (workerData.end === 'closes in its callback') { watch.close(); watch.close(); }
    if (workerData.end === 'closes and exits in its callback') { watch.close(); process.exit(0); }
    parentPort.postMessage('rung');
  });
  if (workerData.end === 'closes at once') watch.close();
  else parentPort.postMessage('watching');
`;

/**
 * @param {string} end
 * @param {(worker: Worker, bell: import('../../../../ts/native/generated/addon.js').BindingDoorbell) => unknown} then
 */
async function worker(end, then = () => undefined) {
  const bell = createDoorbell();
  const source = new URL(`data:text/javascript,${encodeURIComponent(workerSource)}`);
  const thread = new Worker(source, { workerData: { dist, bell: bell.id, end } });
  thread.on('error', (/** @type {Error} */ error) => {
    if (error.message !== 'on purpose') throw error;
  });
  // `once` from node:events is unsuitable: it rejects on the error, and the exit could fire before the next listener is added.
  const exit = new Promise((resolve) => {
    thread.once('exit', resolve);
  });
  if (end !== 'closes at once') await once(thread, 'message');
  await then(thread, bell);
  await exit;
  bell.ring();
}

await worker('closes at once');
await worker('is terminated while it watches', (thread) => thread.terminate());
await worker('is terminated while it is rung', (thread, bell) => {
  bell.ring();
  return thread.terminate();
});
for (const end of [
  'throws in its callback',
  'exits in its callback',
  'closes in its callback',
  'closes and exits in its callback',
]) {
  await worker(end, (_, bell) => bell.ring());
}

// Terminate many workers at once while their doorbells are being flooded.
await Promise.all(
  Array.from({ length: 8 }, () =>
    worker('is terminated', (thread, bell) => {
      for (let rings = 0; rings < 1000; rings++) bell.ring();
      return thread.terminate();
    }),
  ),
);

// A doorbell disappears with its last holder, but a watcher counts as a holder.
const own = createDoorbell();
const rung = new Promise((resolve) => {
  const watch = watchDoorbell(openDoorbell(own.id), () => {
    watch.close();
    resolve(undefined);
  });
});
own.ring();
await rung;

for (const invalidCall of [() => openDoorbell(4_000_000), () => watchEvent(-1, () => undefined)]) {
  try {
    invalidCall();
    throw new Error('the call did not fail');
  } catch (error) {
    if (!(error instanceof Error) || error.message === 'the call did not fail') throw error;
  }
}

// Left open on purpose: the teardown of the main environment closes it, and nothing else keeps the process alive.
const leftOpen = createDoorbell();
watchDoorbell(leftOpen, () => {
  process.stdout.write('done\n', () => process.exit(0));
});
leftOpen.ring();
