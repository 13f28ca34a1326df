import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { type Client, type ConsumerOptions, text } from '@millrace/client';
import { expect } from 'vitest';
import { KafkaDriver } from '../../ts/load/kafka-driver.js';
import { currentMetricsOf, totalOf } from './metrics.js';

export const patience = { timeout: 120_000, interval: 100 };
export const asText = { keyDeserializer: text.deserialize, valueDeserializer: text.deserialize };

const batchLength = 100;

/** Writes the records with these numbers, in batches of a fixed length. A record's value and timestamp follow from its number. */
export async function fill(
  kafka: string,
  topic: string,
  [from, until]: readonly [number, number],
  keyOf: (number: number) => string,
) {
  const driver = new KafkaDriver(
    { bootstrap: [kafka] },
    { onFailure: (message) => expect.fail(message), onNote: () => undefined },
  );
  const writer = await driver.openWriter(topic, 1);
  const acks: Promise<unknown>[] = [];
  for (let base = from; base < until; base += batchLength) {
    const batch = writer.newBatch(64 * batchLength);
    for (let number = base; number < base + batchLength; number++)
      batch.append(startMs + number, Buffer.from(keyOf(number)), Buffer.from(String(number)));
    if (acks.push(new Promise((resolve) => writer.send(0, batch, resolve))) > 500) await acks.shift();
  }
  await Promise.all(acks);
  await driver.close();
}

/** The start of a day, so that it is also the start of every sampling interval. */
const startMs = (Math.floor(Date.now() / 86_400_000) - 1) * 86_400_000;

/** The paths of a topic's index files in a data directory. */
export function indexFiles(data: string, topicId: string): readonly string[] {
  const directory = join(data, 'topics', `${topicId}-0`);
  return (existsSync(directory) ? readdirSync(directory) : []).flatMap((name) =>
    name.endsWith('.keys') ? join(directory, name) : [],
  );
}

/**
 * Waits until the topic is indexed up to `end`, and merged. Records that came after a pause may keep small files of their own.
 */
export async function indexed(data: string, topicId: string, end: number, missingMax = 0): Promise<void> {
  const isComplete = (path: string) => readFileSync(path).subarray(-200).includes('MRKI');
  const indexEnd = () => {
    const paths = indexFiles(data, topicId);
    return paths.length <= 3 && paths.every(isComplete) ? Number(paths.at(-1)?.split('-').at(-2) ?? 0) : 0;
  };
  await expect.poll(indexEnd, patience).toBeGreaterThanOrEqual(end - missingMax);
}

/**
 * The bytes that the nodes read for some work: what the kernel counts for their index readers, and the records that they decode.
 */
export async function costOf(nodes: readonly { readonly pid: number; readonly url: string }[], work: () => Promise<unknown>) {
  // The latest count of each node and thread. An idle reader ends, and its count must not drop out of the total.
  const sizes = new Map<string, number>();
  const total = async () => {
    for (const { pid, url } of nodes) {
      sizes.set(url, totalOf('millrace_gateway_filter_scanned_bytes_total', await currentMetricsOf(url)));
      for (const task of readdirSync(`/proc/${pid}/task`)) {
        const read = (name: string) => readFile(`/proc/${pid}/task/${task}/${name}`, 'utf8').catch(() => '');
        const match = (await read('comm')) === 'key-reader\n' && /rchar: (\d+)/.exec(await read('io'));
        if (match) sizes.set(task, Number(match[1]));
      }
    }
    return [...sizes.values()].reduce((sum, size) => sum + size, 0);
  };
  const before = await total();
  await work();
  return (await total()) - before;
}

export async function loadTable(client: Client, topic: string, prefix: string) {
  const table = client.table(topic, { filter: { keyPrefixes: [prefix] }, ...asText });
  await table.ready();
  const rows = new Map(table);
  await table.close();
  return rows;
}

/** The values that a consumer gets until its position is `end`. */
export async function loadHistory(
  client: Client,
  topic: string,
  end: number,
  options: Pick<ConsumerOptions<unknown, unknown>, 'filter' | 'sampleMs'>,
) {
  const values: number[] = [];
  const consumer = client.consumer({ topics: [topic], from: 'beginning', ...options, ...asText });
  const running = (async () => {
    for await (const { value } of consumer) values.push(Number(value));
  })();
  await expect.poll(() => consumer.position(topic, 0)?.offset, patience).toBe(end);
  await Promise.all([consumer.close(), running]);
  return values;
}

export const multiples = (step: number, length: number) => Array.from({ length }, (_, index) => index * step);
