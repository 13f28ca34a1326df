// Prints the errors of all services. Each record's key is the path of the file that its line came from.

import { basename } from 'node:path';
import { connect, text } from '@millrace/client';

const client = await connect(process.env['GATEWAY']);
await client.admin.ensureTopic('logs');
console.log('watching for errors');

const lines = client.consumer({
  topics: ['logs'],
  from: 'beginning',
  keyDeserializer: text.deserialize,
  valueDeserializer: text.deserialize,
});
for await (const { key, value } of lines) {
  if (value?.includes(' ERROR ')) console.log(`${basename(key ?? '').padEnd(12)} ${value}`);
}
