import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { rmSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { json, text } from '@millrace/client';
import { type ApplicationStatus, serdes } from '@millrace/streams';
import { expect, onTestFinished, test } from 'vitest';
import { removeDirectoriesAfterwards } from '../../../support/directory.js';
import { StreamsFixture } from '../../../support/streams.js';

removeDirectoriesAfterwards();
StreamsFixture.closeAfterEach();

const script = fileURLToPath(new URL('large-state.mjs', import.meta.url));
const patience = { timeout: 600_000, interval: 100 };
const mebibyte = 2 ** 20;
const [cacheMib, heapMib, stateMib] = [16, 96, 512];
const valueSize = 4000;
const keysCount = Math.ceil((stateMib * mebibyte) / valueSize);

test('state that is five times the heap limit stays exact through kill -9 and a full restore', {
  timeout: 1_200_000,
}, async () => {
  const { client, gateway, stateDirectory } = await StreamsFixture.create({ sizes: 4, counts: 4 });
  const producer = client.producer();
  const value = serdes.long.serialize(valueSize, '');
  // The second round visits the keys in another order, and finds nearly none of them in the cache.
  for (const step of [1, 7919])
    for (let index = 0; index < keysCount; index++)
      await producer.write({ topic: 'sizes', key: String((index * step) % keysCount), value });
  await producer.close();

  let peakKib = 0;
  const launch = () => {
    const options = {
      applicationId: 'app',
      bootstrap: gateway,
      guarantee: 'exactly-once',
      stateDirectory,
      cacheSize: cacheMib * mebibyte,
    };
    const args = [`--max-old-space-size=${heapMib}`, script, JSON.stringify(options)];
    const child = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'inherit'] });
    const exited = once(child, 'exit');
    const kill = async () => void (child.kill('SIGKILL') && (await exited));
    const instance = { kill, exited, restoredRecords: 0 };
    createInterface({ input: child.stdout }).on('line', (line) => {
      const status: ApplicationStatus & { anonymousKib: number } = JSON.parse(line);
      instance.restoredRecords = status.restoredRecords;
      peakKib = Math.max(peakKib, status.anonymousKib);
    });
    onTestFinished(kill);
    return instance;
  };

  const counts = new Map<string | null, number>();
  let [outputsCount, wrongCount] = [0, 0];
  const deserializers = { keyDeserializer: text.deserialize, valueDeserializer: json.deserialize<number> };
  const follow = async () => {
    for await (const { key, value } of client.consumer({ topics: ['counts'], from: 'beginning', ...deserializers })) {
      if (value !== (counts.get(key) ?? 0) + 1) wrongCount++;
      counts.set(key, value ?? 0);
      outputsCount++;
    }
  };
  void follow();
  const runUntil = async (rounds: number) => {
    const instance = launch();
    const reached = expect.poll(() => outputsCount, patience).toBeGreaterThanOrEqual(rounds * keysCount);
    await Promise.race([reached, instance.exited.then(() => expect.unreachable('the instance ended by itself'))]);
    await instance.kill();
    return instance.restoredRecords;
  };

  await runUntil(0.7);
  expect(await runUntil(1.5)).toBeLessThan(keysCount / 10);
  rmSync(stateDirectory, { recursive: true });
  expect(await runUntil(2)).toBeGreaterThan(keysCount / 2);
  expect({ outputsCount, wrongCount, keys: counts.size, counts: new Set(counts.values()) }).toEqual({
    outputsCount: 2 * keysCount,
    wrongCount: 0,
    keys: keysCount,
    counts: new Set([2]),
  });
  console.log(`peak anonymous memory: ${Math.round(peakKib / 1024)} MiB`);
  expect(peakKib / 1024).toBeLessThan(stateMib * 0.75);
});
