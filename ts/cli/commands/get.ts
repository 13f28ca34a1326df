import { readFrame } from '@millrace/client/internal/registry/framing';
import { Inspector } from '@millrace/client/internal/registry/inspector';
import { jsonLine } from '@millrace/client/internal/registry/json-lines';
import { clientOptions } from '../client/bootstrap.js';
import { withClient } from '../client/client-session.js';
import { existingTopic } from '../client/topics.js';
import { defineCommand, failWith } from '../command.js';
import { decodeFrames } from '../consume/decoding.js';
import { Output } from '../consume/output.js';
import { registryOf } from '../schema/arguments.js';

export const command = defineCommand({
  summary: 'Print the latest committed value of one key of a topic; exits with 5 if it has none',
  example: 'millrace get scores ann',
  positionals: [
    { name: 'TOPIC', help: 'topic name' },
    { name: 'KEY', help: 'the key, as text' },
  ],
  options: {
    json: { kind: 'flag', short: 'j', help: 'print the whole record as JSON, as millrace consume --json does' },
    raw: { kind: 'flag', help: 'do not decode a value that carries a schema ID' },
    ...clientOptions,
  },
  run({ options, positionals: [topic = '', key = ''] }, terminal) {
    return withClient(options, terminal, async (client, addresses) => {
      await existingTopic(client, topic);
      const record = await client.get(topic, key);
      if (record === undefined)
        return failWith(terminal, `key '${key}' of ${topic} has no value; it was never written, or has been deleted`, 'notFound');
      const warn = (problem: string) => terminal.error(`millrace: warning: ${problem}\n`);
      const output = new Output(terminal);
      const inspector = options.raw ? undefined : new Inspector(registryOf(addresses), warn);
      const { partition, value } = record;
      const frames = { key: undefined, value: inspector && readFrame(value, record.headers, 'value') };
      const decoded = inspector && (await decodeFrames(inspector, frames));
      const headers = record.headers.map((header) => ({ ...header, name: Buffer.from(header.name) }));
      if (options.json) output.text(jsonLine(topic, partition, { ...record, headers }, decoded));
      else if (decoded?.value !== undefined) output.text(`${decoded.value.json}\n`);
      else output.line(value, 0, value.length);
      output.flush();
      await output.backpressure();
      return 'done';
    });
  },
});
