// Prints the existing orders, then new ones as they arrive, until Ctrl-C.
//
// Usage: node consume.mjs
import { connect } from '@millrace/client';
import { shopOrders } from './topics.mjs';

const client = await connect(process.env['GATEWAY'] ?? '127.0.0.1:9080');

// Aborting ends the loop below without an error.
const stop = new AbortController();
process.once('SIGINT', () => stop.abort());

const consumer = client.consumer({
  topics: [shopOrders],
  // Other options: 'end' (new records only), { offset } or { time }.
  from: 'beginning',
  signal: stop.signal,
  // Events arrive in order with the records, for example when retention has removed the next records to read.
  onEvent: (event) => console.error('event:', event),
  // A record that is not JSON is left out. Without this option, it is logged with console.warn.
  onError: (error) => console.error(`left out ${error.partition}/${error.offset}:`, error.cause),
});

// Back-pressure is automatic: while this loop is busy, the server sends no more than the consumer's buffer holds.
for await (const { partition, offset, key, value } of consumer) {
  console.log(`${partition}/${offset} ${key}:`, value);
}
await client.close();
