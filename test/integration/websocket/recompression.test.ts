import { randomBytes } from 'node:crypto';
import { gunzipSync } from 'node:zlib';
import { runToEnd } from '@millrace/common/stepwise';
import { layout } from '@millrace/protocol/records/header';
import { expect, test, vi } from 'vitest';
import { Recompressor } from '../../../ts/gateway/operations/recompressor.js';
import { recordWork } from '../../../ts/native/codec.js';
import { Client } from '../../support/gateway/client.js';
import { batchOf, TestGateway } from '../../support/gateway/test-gateway.js';
import { batchAround, encodedRecord } from '../../support/hostile-batches.js';

const gzip = { id: 1, level: -1 };
/** The text repeats every 20,000 bytes, so it compresses well only if matches reach into the step before. */
const textOf = (size: number) => ''.padEnd(size, randomBytes(10_000).toString('hex'));

test.each([0, 32_757, 32_758, 300_000])('a value of %i bytes is compressed in steps of 32 KiB, to one gzip member', (size) => {
  const batch = batchOf([textOf(size)]);
  const steps = new Recompressor(recordWork).recompress(batch, gzip);
  let [stepsCount, next] = [1, steps.next()];
  for (; !next.done; next = steps.next()) stepsCount += 1;
  const stored = next.value.ok ? next.value.value : expect.unreachable();
  const records = batch.subarray(layout.headerSize);
  expect(stepsCount).toBe(Math.ceil(records.length / 32_768));
  expect(stored.length).toBeLessThan(20_000);
  expect(gunzipSync(stored.subarray(layout.headerSize)).equals(records)).toBe(true);
  const restored = recordWork.recompress(stored, { id: 0, level: 0 });
  expect(restored.ok && Buffer.from(restored.value).equals(batch)).toBe(true);
});

test('a corrupt batch is left for the log to reject', () => {
  const batch = batchOf(['value']).fill(1, -2);
  expect(runToEnd(new Recompressor(recordWork).recompress(batch, gzip))).toEqual({ ok: true, value: batch });
});

test('the decompressed batches that wait for their next step take bounded memory', () => {
  const [recompressor, bomb] = [new Recompressor(recordWork), batchAround(encodedRecord({ valueSize: 17 << 20 }), 'zstd')];
  const start = () => recompressor.recompress(bomb, gzip);
  const first = start();
  expect([first.next().done, start().next().value]).toMatchObject([false, { error: { error: 'overloaded' } }]);
  first.return(undefined as never);
  expect(start().next().done).toBe(false);
});

test('a produce request gives up the thread between steps, and the next batch of its connection does not overtake it', async () => {
  const server = await new TestGateway().start();
  server.cluster.add('t', 1, 'fsync', { 'compression.type': 'gzip' });
  const client = await Client.open(server.port);
  const { recompress } = Recompressor.prototype;
  const turnsOfSteps = new Set<number>();
  let turn = 0;
  const spy = vi.spyOn(Recompressor.prototype, 'recompress').mockImplementation(function* (this: Recompressor, ...args) {
    const steps = recompress.apply(this, args);
    for (let next = steps.next(); ; next = steps.next()) {
      if (next.done) return next.value;
      turnsOfSteps.add(turn);
      setImmediate(() => turn++);
      server.clock.skip(2);
      yield;
    }
  });
  const results = await Promise.all([textOf(150_000), 'small'].map((value) => client.produce('t', batchOf([value]))));
  expect([results.map((result) => result?.baseOffset), turnsOfSteps.size]).toEqual([[0, 1], 4]);
  const body = { method: 'POST', headers: { 'content-type': 'application/octet-stream' }, body: textOf(150_000) };
  expect([(await fetch(`${server.url}/api/v1/topics/t/records`, body)).status, turnsOfSteps.size]).toEqual([200, 8]);
  spy.mockRestore();
  client.close();
  server.stop();
});
