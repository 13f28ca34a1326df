// A typed producer and consumer. The record type is declared once and checked on both sides.
//
// Usage: node typed.ts (Node 22.18 or newer), or npx tsx typed.ts
import { connect, defineTopic, MillraceError } from '@millrace/client';

interface Reading {
  readonly sensor: string;
  readonly celsius: number;
}

// To validate the values too, pass a schema instead of the type: defineTopic('readings', { schema: z.object({ … }) }).
const readings = defineTopic<Reading>('readings');

const client = await connect(process.env['GATEWAY'] ?? '127.0.0.1:9080');
try {
  await client.producer().send({ topic: readings, key: 'roof', value: { sensor: 'roof', celsius: 21.5 } });
  for await (const { value } of client.consumer({ topics: [readings], from: 'beginning' })) {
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
