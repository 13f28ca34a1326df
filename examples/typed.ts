// A typed producer and consumer. The record type is declared once and checked on both sides.
//
// Usage: node typed.ts (Node 22.18 or newer), or npx tsx typed.ts
import { connect, type Deserializer, MillraceError, type Serializer } from '@millrace/client';

interface Reading {
  readonly sensor: string;
  readonly celsius: number;
}

// Serializers and deserializers are plain functions to and from bytes, so any schema library can be plugged in.
const toBytes: Serializer<Reading> = (reading) => new TextEncoder().encode(JSON.stringify(reading));
const toReading: Deserializer<Reading> = (bytes) => JSON.parse(new TextDecoder().decode(bytes ?? undefined));

const client = await connect(process.env['GATEWAY'] ?? '127.0.0.1:9080');
try {
  const readings = client.producer({ valueSerializer: toBytes });
  await readings.send({ topic: 'readings', key: 'roof', value: { sensor: 'roof', celsius: 21.5 } });
  for await (const { value } of client.consumer({ topics: ['readings'], from: 'beginning', valueDeserializer: toReading })) {
    console.log(`${value.sensor}: ${value.celsius.toFixed(1)} °C`);
    break;
  }
} catch (error) {
  // Every client error has a code, a retriable flag and advice on what to do.
  if (error instanceof MillraceError) console.error(error.code, error.retriable, error.hint);
  throw error;
} finally {
  await client.close();
}
