// Repeatedly opens, uses and closes a directory, and prints the resident size in KiB and the descriptor count after each
// group of rounds. Arguments: an empty directory, the number of groups, and the rounds per group.
import { readdirSync, readFileSync } from 'node:fs';
import { DataDirectory, LogStore } from '#ts/native/log';
import { initialiseRing } from '#ts/native/ring';
import { allocateRing, ringBytes } from '#ts/rpc/ring/memory';

const [data = '', groups = '1', rounds = '1'] = process.argv.slice(2);

const clock = { monotonicMs: () => performance.now(), wallMs: () => Date.now() };
const ignoreEvents = new Proxy(/** @type {import('../../../../ts/native/log.js').LogEvents} */ ({}), {
  get: () => () => undefined,
});

/** @param {boolean} isGraceful */
function useOnce(isGraceful) {
  const directory = DataDirectory.open({ data, shards: 1, journalSize: 1 << 20, batchSizeMax: 1 << 16, clock });
  if (!directory.ok) throw new Error(directory.error.message);
  const store = LogStore.open(directory.value.id, 0, clock);
  if (!store.ok) throw new Error(store.error.message);
  store.value.attachRing(ringBytes(allocateRing(initialiseRing, { capacity: 1 << 20 })));
  store.value.appendLarge(99, 1, new Uint8Array(100_000));
  store.value.tick(ignoreEvents);
  if (isGraceful) store.value.close(ignoreEvents);
  else store.value.release();
  directory.value.close();
}

for (let group = 0; group < Number(groups); group++) {
  for (let round = 0; round < Number(rounds); round++) useOnce(round % 2 === 0);
  globalThis.gc?.();
  await new Promise((resolve) => setImmediate(resolve));
  const status = readFileSync('/proc/self/status', 'utf8');
  const descriptors = readdirSync('/proc/self/fd').length;
  console.log(`${/VmRSS:\s+(\d+)/.exec(status)?.[1]} ${descriptors}`);
}
