// Sends this process's memory use and the machine's load four times a second. Usage: node agent.mjs [HOST]
import { hostname, loadavg } from 'node:os';
import { setInterval } from 'node:timers/promises';
import { connect, defineTopic } from '@millrace/client';

const [host = hostname()] = process.argv.slice(2);
const client = await connect(process.env['GATEWAY'] ?? '127.0.0.1:9080');
const producer = client.producer();
const topic = defineTopic('samples');
console.log(`reporting as ${host}`);

for await (const _ of setInterval(250)) {
  const samples = { heap_mib: process.memoryUsage().heapUsed / 2 ** 20, load: loadavg()[0] };
  // The key names the series, so all its samples reach the same aggregator. Records that are sent together share a batch.
  await Promise.all(Object.entries(samples).map(([name, value]) => producer.send({ topic, key: `${host}/${name}`, value })));
}
