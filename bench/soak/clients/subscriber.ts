import type { Client, ConsumerEvent } from '@millrace/client';
import type { Report } from '../checks/history.js';

export interface Subscriber {
  readonly name: string;
  readonly topics: readonly string[];
  /** After this time it resumes on a new connection. Without it, only an error replaces the connection. */
  readonly connectionMs?: number;
}

/** Reads committed records until the process exits. Browsers run this function's source, so it must not use any import. */
export async function subscribe(
  { name, topics, connectionMs }: Subscriber,
  connect: (attempt: number) => Promise<Client>,
  report: Report,
): Promise<never> {
  const decoder = new TextDecoder();
  const keyDeserializer = (bytes: Uint8Array | null) => bytes && decoder.decode(bytes);
  const onEvent = (event: ConsumerEvent) => {
    // A subscription starts without the partitions whose leaders are slow, and adds them later.
    if (event.type === 'partition-added') return;
    report(`${event.type === 'partition-failed' ? 'note' : 'violation'} ${name} received ${JSON.stringify(event)}`);
  };
  let position = {};
  const read = async (client: Client) => {
    const consumer = client.consumer({ topics, from: 'beginning', keyDeserializer, onEvent, ...position });
    const endMs = performance.now() + (connectionMs ?? Number.POSITIVE_INFINITY);
    try {
      for await (const { partition, offset, key } of consumer) {
        report(`read ${name} ${partition} ${offset} ${key}`);
        if (performance.now() > endMs) break;
      }
    } finally {
      position = { resumeToken: consumer.resumeToken() };
      await client.close();
    }
  };
  for (let attempt = 0; ; attempt++) {
    await connect(attempt)
      .then(read)
      .catch((error) => report(`${error.name === 'CorruptDataError' ? 'violation' : 'note'} ${name}: ${error}`));
    await new Promise((resolve) => setTimeout(resolve, 1000));
  }
}
