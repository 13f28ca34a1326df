// Prints the existing orders, then new ones as they arrive, until Ctrl-C.
//
// Usage: node consume.mjs
import { connect, json, text } from '@millrace/client';

const client = await connect(process.env['GATEWAY'] ?? '127.0.0.1:9080');

// Aborting ends the loop below without an error.
const stop = new AbortController();
process.once('SIGINT', () => stop.abort());

const consumer = client.consumer({
  topics: ['shop-orders'],
  // Other options: 'end' (new records only), { offset } or { time }.
  from: 'beginning',
  keyDeserializer: text.deserialize,
  valueDeserializer: json.deserialize,
  signal: stop.signal,
  // Events arrive in order with the records, for example when retention has removed the next records to read.
  onEvent: (event) => console.error('event:', event),
});

// Back-pressure is automatic: while this loop is busy, the server sends no more than the consumer's buffer holds.
for await (const { partition, offset, key, value } of consumer) {
  console.log(`${partition}/${offset} ${key}:`, value);
}
await client.close();
