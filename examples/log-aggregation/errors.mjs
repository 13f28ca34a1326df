// Prints the errors of all services. Each record's key is the path of the file that its line came from.

import { basename } from 'node:path';
import { connect, defineTopic, text } from '@millrace/client';

const client = await connect(process.env['GATEWAY']);
const logs = defineTopic('logs', { valueDeserializer: text.deserialize });
await client.admin.ensureTopic(logs);
console.log('watching for errors');

for await (const { key, value } of client.consumer({ topics: [logs], from: 'beginning' })) {
  if (value?.includes(' ERROR ')) console.log(`${basename(key ?? '').padEnd(12)} ${value}`);
}
