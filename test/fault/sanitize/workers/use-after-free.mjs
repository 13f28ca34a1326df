// Deliberately causes the bug that ts/native/log.ts prevents: JavaScript frees a ring that a store still uses.
// AddressSanitizer must abort this process; if it does not, the other sanitizer runs prove nothing. Requires --expose-gc.
// Argument: an empty directory.
const [data = ''] = process.argv.slice(2);
const dist = new URL('../../../../dist/', import.meta.url).href;
/** @type {typeof import('../../../../ts/native/load.js')} */
const { loadAddon } = await import(new URL('native/load.js', dist).href);
/** @type {typeof import('../../../../ts/native/log.js')} */
const { DataDirectory } = await import(new URL('native/log.js', dist).href);
/** @type {typeof import('../../../../ts/native/ring.js')} */
const { initialiseRing } = await import(new URL('native/ring.js', dist).href);
/** @type {typeof import('../../../../ts/rpc/ring/memory.js')} */
const { allocateRing, ringBytes } = await import(new URL('ring/memory.js', dist).href);

const clock = { monotonicMs: () => performance.now(), wallMs: () => Date.now() };
const directory = DataDirectory.open({ data, shards: 1, journalSize: 1 << 20, batchSizeMax: 1 << 16, clock });
if (!directory.ok) throw new Error(directory.error.message);
const store = loadAddon().openStore(directory.value.id, 0, 0, 0, false);
if (!('attachRing' in store)) throw new Error(store.message);
(() => store.attachRing(ringBytes(allocateRing(initialiseRing, { capacity: 1 << 16 }))))();
for (let round = 0; round < 10; round++) {
  await new Promise((resolve) => setImmediate(resolve));
  globalThis.gc?.();
}
store.tick(0, 0, new Float64Array(100));
console.log('use after free was not detected');
