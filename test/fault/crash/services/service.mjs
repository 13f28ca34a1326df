// A request server or a queue worker with default settings. A value is "ID DURATION_MS". It prints what it starts and finishes.
// A handler of 40 s also waits for the end of standard input, so that it outlasts the deploys on a machine of any speed.
import { finished } from 'node:stream/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect, text } from '@millrace/client';

const [kind = '', gateways = '', password = ''] = process.argv.slice(2);
const client = await connect(gateways, { auth: { username: 'admin', password } });
const onError = (/** @type {unknown} */ error) => console.log(`error ${error}`);
const options = { group: kind, valueDeserializer: text.deserialize, onError };

/** @param {{ value: string | null }} record @param {{ signal: AbortSignal }} context */
async function handle({ value }, { signal }) {
  const [id, durationMs] = String(value).split(' ');
  console.log(`start ${id}`);
  await sleep(Number(durationMs), undefined, { signal });
  if (Number(durationMs) >= 40_000) await finished(process.stdin.resume(), { signal, writable: false });
  console.log(`finish ${id}`);
  return value;
}

process.once('SIGTERM', () => client.close());
if (kind === 'requests') await client.serve({ topic: kind, ...options }, handle).ready();
else {
  const queue = client.queue({ topics: [kind], from: 'beginning', ...options });
  void queue.run({ concurrency: 30, eachMessage: handle });
  await queue.ready();
}
console.log(`ready ${client.nodeId}`);
