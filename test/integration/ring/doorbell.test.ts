import { execFileSync } from 'node:child_process';
import { closeSync, constants, mkdtempSync, openSync, rmSync, writeSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { createDoorbell, openDoorbell, watchDoorbell, watchEvent } from '../../../ts/native/wakeup.js';

const nextIteration = () => new Promise((resolve) => setImmediate(resolve));

async function spinUntil(isTrue: () => boolean): Promise<void> {
  for (let iterations = 0; iterations < 100_000 && !isTrue(); iterations++) await nextIteration();
  expect(isTrue()).toBe(true);
}

it('coalesces many rings into one wake-up, and wakes again for a later ring', async () => {
  const bell = createDoorbell();
  let wakes = 0;
  const watch = watchDoorbell(bell, () => {
    wakes += 1;
  });
  for (let rings = 0; rings < 10; rings++) openDoorbell(bell.id).ring();
  expect(wakes).toBe(0);
  await spinUntil(() => wakes > 0);
  await nextIteration();
  expect(wakes).toBe(1);
  bell.ring();
  await spinUntil(() => wakes === 2);
  watch.close();
  watch.close();
  bell.ring();
  for (let iterations = 0; iterations < 10; iterations++) await nextIteration();
  expect(wakes).toBe(2);
});

it('runs nextTick callbacks and promises after its callback, like any other event', async () => {
  const bell = createDoorbell();
  const seen: string[] = [];
  const watch = watchDoorbell(bell, () => {
    process.nextTick(() => seen.push('tick'));
    Promise.resolve().then(() => seen.push('promise'));
    seen.push('callback');
  });
  bell.ring();
  await spinUntil(() => seen.length === 3);
  expect(seen).toEqual(['callback', 'tick', 'promise']);
  watch.close();
});

it('has a unique id by which it can be opened', () => {
  const [one, other] = [createDoorbell(), createDoorbell()];
  expect(one.id).not.toBe(other.id);
  expect(openDoorbell(one.id).id).toBe(one.id);
  expect(() => openDoorbell(4_000_000_000)).toThrow('no longer exists');
});

// A pipe stands in for an eventfd: eight bytes make it readable, and reading them resets it.
it('keeps watching a descriptor after its owner has closed it', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'millrace-'));
  execFileSync('mkfifo', [join(folder, 'pipe')]);
  const descriptor = openSync(join(folder, 'pipe'), constants.O_RDWR | constants.O_NONBLOCK);
  const writer = openSync(join(folder, 'pipe'), constants.O_WRONLY | constants.O_NONBLOCK);
  let wakes = 0;
  const watch = watchEvent(descriptor, () => {
    wakes += 1;
  });
  closeSync(descriptor);
  for (const wake of [1, 2]) {
    writeSync(writer, Buffer.alloc(8));
    await spinUntil(() => wakes === wake);
    await nextIteration();
    expect(wakes).toBe(wake);
  }
  watch.close();
  closeSync(writer);
  rmSync(folder, { recursive: true });
  expect(() => watchEvent(-1, () => undefined)).toThrow('Bad file descriptor');
});
