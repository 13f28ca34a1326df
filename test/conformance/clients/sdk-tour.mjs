// Uses the installed SDK in whichever runtime runs this file, and prints what it saw as JSON.

import process from 'node:process';
import { connect, defineTopic, text } from '@millrace/client';
import { read } from '@millrace/client/low-level';

const [address = '', name = ''] = process.argv.slice(2);
const client = await connect(address);
await client.admin.createTopic(name, { partitions: 1 });
const sizes = [];
for (const compression of /** @type {const} */ (['none', 'gzip', 'snappy', 'lz4', 'zstd'])) {
  const producer = client.producer({ compression });
  for (const size of [10, 65_536, 900_000]) {
    const { offset = 0 } = await producer.send({ topic: name, value: 'x'.repeat(size) });
    for await (const { value } of read(client, { topic: name, partition: 0, from: { offset } })) sizes.push(value?.length);
  }
}

const counters = defineTopic(`${name}-counters`, { kind: 'state' });
await client.update(counters, 'a', () => 1);
const table = client.table(counters);
await table.ready();

const jobs = defineTopic(`${name}-jobs`, { kind: 'jobs' });
await client.schedule({ topic: jobs, value: 'later' }, { delayMs: 10 });
const { value: job } = await client
  .queue({ group: name, topics: [jobs], from: 'beginning' })
  [Symbol.asyncIterator]()
  .next();
await job.acknowledge();

await client.admin.createTopic(`${name}-echo`);
await client.serve({ topic: `${name}-echo`, group: `${name}-echo` }, ({ value }) => value).ready();
const reply = await client.request({ topic: `${name}-echo`, value: 'hello' }, { valueDeserializer: text.deserialize });

console.log(JSON.stringify({ sizes, counter: table.get('a'), job: job.value, reply: reply.value }));
await client.close();
