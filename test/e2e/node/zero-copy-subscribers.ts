// Helpers for the tests of zero-copy pushes.

import { join } from 'node:path';
import { expect } from 'vitest';
import { newDirectory } from '../../support/directory.js';
import { Client } from '../../support/gateway/client.js';
import { batchOf } from '../../support/gateway/test-gateway.js';
import { currentMetricsOf, totalOf } from '../../support/metrics.js';
import { startNode } from '../../support/node-process.mjs';

export const clients: Client[] = [];

export const mebibyte = 1 << 20;
export const count = 200;
export const topic = 'zero-copy';
export const storage = ['--journal', '8MiB', '--page-cache', 'buffered'];
export const options = [...storage, '--memory', '192MiB'];
export const textOf = (number: number) => `${number}:${String.fromCharCode(97 + (number % 26)).repeat(100_000)}`;

interface Address {
  readonly url: string;
}

export async function open({ url }: Address): Promise<Client> {
  const client = await Client.open(Number(new URL(url).port));
  clients.push(client);
  return client;
}

/** Starts a node and fills a topic with more data than the node keeps in memory, so that subscribers read from segment files. */
export async function filledNode() {
  const data = join(await newDirectory(), 'data');
  const node = await startNode(data, options);
  const producer = await open(node);
  await producer.request({ createTopic: { name: topic, partitions: 1, configs: { 'segment.bytes': String(4 * mebibyte) } } });
  await append(producer, 0, count);
  return { node, data, producer };
}

async function append(producer: Client, from: number, to: number): Promise<void> {
  for (let number = from; number < to; number++) {
    expect(await producer.produce(topic, batchOf([textOf(number)], Date.now()))).toMatchObject({ error: null });
  }
}

export async function subscribed(node: Address): Promise<Client> {
  const client = await open(node);
  await client.request({ subscribe: { subscriptionId: 1, topic, credit: 1 << 30, start: { beginning: {} } } });
  return client;
}

/** Reads the whole topic from the beginning and checks it. */
export async function readAll(node: Address): Promise<Client> {
  const client = await subscribed(node);
  await client.until(() => client.records.length === count || client.closed !== undefined);
  expectAllRecords(client);
  return client;
}

export function expectAllRecords({ records }: Client): void {
  expect(records.map(({ offset }) => offset)).toEqual(Array.from({ length: count }, (_, number) => number));
  expect(records.every(({ value, offset }) => value === textOf(offset))).toBe(true);
}

export async function sentFromFiles({ url }: Address): Promise<number> {
  return totalOf('millrace_gateway_websocket_zero_copy_bytes_total', await currentMetricsOf(url));
}
