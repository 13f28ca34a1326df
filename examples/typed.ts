// A typed producer and consumer. The record type is declared once and checked on both sides.
//
// Usage: node typed.ts (Node 22.18 or newer), or npx tsx typed.ts
import { connect, json, MillraceError } from '@millrace/client';

interface Reading {
  readonly sensor: string;
  readonly celsius: number;
}

const client = await connect(process.env['GATEWAY'] ?? '127.0.0.1:9080');
try {
  // Serializers and deserializers are plain functions to and from bytes, so a schema library can take the place of `json`.
  const readings = client.producer({ valueSerializer: json.serialize<Reading> });
  await readings.send({ topic: 'readings', key: 'roof', value: { sensor: 'roof', celsius: 21.5 } });
  const consumer = client.consumer({ topics: ['readings'], from: 'beginning', valueDeserializer: json.deserialize<Reading> });
  for await (const { value } of consumer) {
    console.log(`${value.sensor}: ${value.celsius.toFixed(1)} °C`);
    break;
  }
} catch (error) {
  // Every client error has a code, a retriable flag and a hint on what to do.
  if (error instanceof MillraceError) console.error(error.code, error.retriable, error.hint);
  throw error;
} finally {
  await client.close();
}
