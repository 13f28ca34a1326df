// What the tests of reassignments and shard moves share.

import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { type Client, text } from '@millrace/client';
import { read } from '@millrace/client/low-level';

export const patience = { timeout: 60_000, interval: 50 };

/** Sends a REST request that must succeed. */
export async function rest<T>(url: string, method: string, path: string, body?: object): Promise<T> {
  const init = { method, headers: { 'content-type': 'application/json' }, ...(body && { body: JSON.stringify(body) }) };
  const response = await fetch(`${url}/api/v1/${path}`, init);
  if (!response.ok) throw new Error(`${method} ${path} returned ${response.status}: ${await response.text()}`);
  return (await response.json()) as T;
}

export async function partitionsOf(client: Client, topic: string) {
  return (await client.admin.listTopics([topic]))[0]?.partitions ?? [];
}

/** The committed values of partition 0. */
export async function valuesOf(client: Client, topic: string): Promise<readonly (string | null)[]> {
  const values = [];
  for await (const { value } of read(client, { topic, partition: 0, valueDeserializer: text.deserialize })) values.push(value);
  return values;
}

/** The partition directories of a topic in a data directory. */
export function directoriesOf(data: string, topicId: string): readonly string[] {
  return readdirSync(join(data, 'topics')).filter((name) => name.includes(topicId));
}
