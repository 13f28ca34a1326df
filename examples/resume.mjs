// Sums all orders exactly once, even across restarts, by saving the sum and the consumer's position together.
//
// Usage: node resume.mjs [FILE], then stop it with Ctrl-C or kill -9 and run it again.
import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { connect } from '@millrace/client';
import { shopOrders } from './topics.mjs';

const [file = 'sum.json'] = process.argv.slice(2);
/** @type {{ sum: number, token?: string }} */
const state = existsSync(file) ? JSON.parse(readFileSync(file, 'utf8')) : { sum: 0 };

const client = await connect(process.env['GATEWAY'] ?? '127.0.0.1:9080');
const stop = new AbortController();
process.once('SIGINT', () => stop.abort());

// A token resumes right after the record at which it was taken. It works on any node, in any process and at any later time.
const consumer = client.consumer({
  topics: [shopOrders],
  from: 'beginning',
  ...(state.token === undefined ? {} : { resumeToken: state.token }),
  signal: stop.signal,
});

for await (const { value } of consumer) {
  state.sum += value.sum;
  state.token = consumer.resumeToken();
  // Save the sum and the position atomically, so that a crash leaves both at their previous values.
  writeFileSync(`${file}.new`, JSON.stringify(state));
  renameSync(`${file}.new`, file);
  console.log(state.sum);
}
await client.close();
