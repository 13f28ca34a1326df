import { offset } from '@millrace/protocol/offset';
import { expect, test } from 'vitest';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { startLink } from '../../support/shard-link.js';
import { batchOf } from '../../support/store.js';

removeDirectoriesAfterwards();

/** A link with rings of 64 KiB, as on a node with very many threads. */
async function setUp() {
  const { port, handles } = await startLink(64 << 20, 64);
  const [handle = 0] = handles;
  const appendAll = (length: number, batch = batchOf(['a'])) =>
    Promise.all(
      Array.from(
        { length },
        () => new Promise((done) => expect(port.append(handle, batch, ({ ok }) => done(ok))).toBe('accepted')),
      ),
    );
  return { port, handle, appendAll };
}

test('a thousand appends can be in flight, although their results do not fit in the ring', async () => {
  const { port, handle, appendAll } = await setUp();
  expect(await appendAll(1000)).toEqual(Array(1000).fill(true));
  expect(await appendAll(1000, new Uint8Array(70))).toEqual(Array(1000).fill(false));
  expect(await new Promise((done) => port.read(handle, offset(0), 1 << 20, done))).toMatchObject({
    value: { batches: { next: 256 } },
  });
});

test('a watcher is told of every burst, wherever its notification falls in the ring', async () => {
  const { port, handle, appendAll } = await setUp();
  let told = 0;
  await new Promise((done) =>
    port.watch(
      handle,
      ({ highWatermark }) => {
        told = highWatermark;
      },
      done,
    ),
  );
  for (let bursts = 1; bursts <= 100; bursts++) {
    await appendAll(250);
    await expect.poll(() => told, { interval: 1, timeout: 10_000 }).toBe(250 * bursts);
  }
});
