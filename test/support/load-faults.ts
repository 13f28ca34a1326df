// Runs `millrace load` and damages its topic from outside.

import { systemClock } from '@millrace/common/clock';
import { deleteRecords } from '@millrace/protocol/kafka/schema/topics';
import { expect, onTestFinished } from 'vitest';
import { SourceCluster } from '../../ts/kafka-client/cluster.js';
import { writeRecord } from '../../ts/load/driver.js';
import { KafkaDriver } from '../../ts/load/kafka-driver.js';
import { noFindings } from '../../ts/load/records.js';
import type { LoadResult } from '../../ts/load/result.js';
import { startCommand } from './cli/command.js';
import { freeze } from './freeze.js';

const patiently = { timeout: 120_000 };

/** Starts a slow load, and resolves when partition 0 of its topic has ten records. The test reaches the cluster at `kafka`. */
export async function startLoad(kafka: string, options: string) {
  const prefix = `load-${Math.floor(Math.random() * 1e9)}-`;
  const defaults = `--json --rate 20 --record-size 100 --warmup 0 --duration 8 --partitions 1 --threads 2 --topic-prefix ${prefix}`;
  const { child, result: exited } = startCommand(`load ${defaults} ${options}`.split(' '));
  const cluster = new SourceCluster({ bootstrap: [kafka] }, systemClock);
  const driver = new KafkaDriver({ bootstrap: [kafka] }, { onFailure: () => undefined, onNote: () => undefined });
  onTestFinished(async () => {
    child.kill('SIGKILL');
    cluster.close();
    await driver.close();
  });
  const findTopic = async () =>
    [...(await cluster.metadata()).topics.keys()].find((name) => name.startsWith(prefix) && name.endsWith('-0-0'));
  const grow = async (topic: string) => {
    const end = () => driver.offsetAt(topic, 'end');
    await expect.poll(end, patiently).toBeGreaterThanOrEqual((await end()) + 10);
  };
  await Promise.race([
    expect.poll(findTopic, patiently).toBeDefined(),
    exited.then(({ stderr }) => Promise.reject(new Error(stderr))),
  ]);
  const topic = (await findTopic()) ?? '';
  await grow(topic);
  return {
    topic,
    driver,
    exited,
    /** Waits for ten more records. */
    grow: () => grow(topic),
    async deleteBelow(offset: number, name = topic) {
      const request = { topics: [{ name, partitions: [{ partitionIndex: 0, offset }] }], timeoutMs: 30_000 };
      await cluster.connection(kafka).request(deleteRecords, [0, 2], () => request);
    },
    /** Stops the command during `work`, so that it cannot finish first. */
    async paused<T>(work: () => Promise<T>): Promise<T> {
      await freeze(child.pid ?? 0);
      return work().finally(() => child.kill('SIGCONT'));
    },
    async result(expectedStatus: number): Promise<LoadResult> {
      const { status, stdout, stderr } = await exited;
      expect(status, stderr).toBe(expectedStatus);
      return JSON.parse(stdout);
    },
  };
}

type Load = Awaited<ReturnType<typeof startLoad>>;

/** Deletes records 0 to 4, and appends copies of 3 to 8: three are then lost, two out of order and four stored twice. */
export async function expectPlantedFindings(load: Load): Promise<void> {
  const { driver, topic } = load;
  await load.paused(async () => {
    const values: Uint8Array[] = [];
    await driver.openReader({ topic, partitions: [0] }, (bytes, from, end) =>
      values.push(Uint8Array.from(bytes.subarray(from, end))),
    );
    await expect.poll(() => values.length, patiently).toBeGreaterThanOrEqual(9);
    await load.deleteBelow(5);
    const writer = await driver.openWriter(topic, 1);
    for (const value of values.slice(3, 9)) await writeRecord(writer, value);
  });
  expect((await load.result(7)).findings).toEqual({ ...noFindings(), lost: 3, reordered: 2, duplicated: 4 });
}

/** `loseTail` restarts the broker without its newest records. */
export async function expectLostTail(load: Load, loseTail: () => Promise<void>): Promise<void> {
  const end = () => load.driver.offsetAt(load.topic, 'end');
  await load.grow();
  const goneCount = await load.paused(async () => {
    const before = await end();
    await loseTail();
    return before - (await end());
  });
  const { findings, records, readBack } = await load.result(7);
  // Up to five batches were in flight when the command was stopped. Each may or may not have been acknowledged.
  expect(goneCount).toBeGreaterThan(5);
  expect(Math.abs(findings.lost - goneCount)).toBeLessThanOrEqual(5);
  expect(readBack).toEqual({ found: records.acknowledged - findings.lost, expired: 0, unchecked: 0 });
}
