// Deliberately causes the bug that ts/native/log.ts prevents: JavaScript frees a ring that a store still uses.
// AddressSanitizer must abort this process; if it does not, the other sanitizer runs prove nothing. Requires --expose-gc.
// Argument: an empty directory.
import { loadAddon } from '#ts/native/load';
import { DataDirectory } from '#ts/native/log';
import { initialiseRing } from '#ts/native/ring';
import { allocateRing, ringBytes } from '#ts/rpc/ring/memory';

const [data = ''] = process.argv.slice(2);

const clock = { monotonicMs: () => performance.now(), wallMs: () => Date.now() };
const directory = DataDirectory.open({ data, shards: 1, journalSize: 1 << 20, batchSizeMax: 1 << 16, clock });
if (!directory.ok) throw new Error(directory.error.message);
const store = loadAddon().openStore(directory.value.id, 0, 0, 0);
if (!('attachRing' in store)) throw new Error(store.message);
(() => store.attachRing(ringBytes(allocateRing(initialiseRing, { capacity: 1 << 16 })), []))();
for (let round = 0; round < 10; round++) {
  await new Promise((resolve) => setImmediate(resolve));
  globalThis.gc?.();
}
store.tick(0, 0, new Float64Array(100));
console.log('use after free was not detected');
