import { type Client, type ConsumerOptions, type ConsumerRecord, text } from '@millrace/client';
import { type StreamOptions, StreamSource } from '@millrace/client/internal/react/stream';
import { expect, onTestFinished } from 'vitest';

export type Text = string | null;
export const asText = { keyDeserializer: text.deserialize, valueDeserializer: text.deserialize };
export const patience = { timeout: 60_000, interval: 20 };

type Placed = Pick<ConsumerRecord, 'partition' | 'offset' | 'timestamp'>;

export const placesOf = (records: readonly Placed[]) => records.map(({ partition, offset }) => `${partition}/${offset}`);

/** The order that history promises, for records that are in offset order within each partition. */
export function merged<T extends Placed>(records: readonly T[]): T[] {
  const partitions = [...Map.groupBy(records, ({ partition }) => partition).values()];
  const result: T[] = [];
  while (result.length < records.length) {
    const lasts = partitions.flatMap((rest) => rest.at(-1) ?? []);
    const newest = lasts.sort((a, b) => b.timestamp - a.timestamp || b.partition - a.partition)[0] as T;
    result.push(partitions.find((rest) => rest.at(-1) === newest)?.pop() as T);
  }
  return result.reverse();
}

/** Everything that a consumer returns until it has reached the current end of each of its partitions. */
export async function consumeToEnd(client: Client, topic: string, options: Partial<ConsumerOptions<Text, Text>>) {
  const ends = await client.admin.listOffsets(topic, 'end');
  const consumer = client.consumer({ topics: [topic], ...asText, ...options });
  const records: ConsumerRecord<Text, Text>[] = [];
  await consumer.ready();
  const reading = (async () => {
    for await (const record of consumer) records.push(record);
  })();
  const isAtEnd = () => {
    consumer.requestProgress();
    return ends.every(({ partition, offset }) => (consumer.position(topic, partition)?.offset ?? offset) >= offset);
  };
  await Promise.race([reading, expect.poll(isAtEnd, patience).toBe(true)]);
  await consumer.close();
  return records;
}

/** Opens what `useStream` renders, and waits until it is live. */
export async function openStream(client: Client, topic: string, options: StreamOptions<Text, Text>) {
  const source = new StreamSource<Text, Text>(client, topic, { ...asText, ...options }, () => undefined);
  onTestFinished(() => source.close());
  await expect.poll(() => source.read(), patience).toMatchObject({ status: 'live', error: undefined });
  return source;
}
