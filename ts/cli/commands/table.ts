import { jsonNullableBytes } from '@millrace/client/internal/registry/json-lines';
import { clientOptions } from '../client/bootstrap.js';
import { withClient } from '../client/client-session.js';
import { existingTopic } from '../client/topics.js';
import { defineCommand, type Terminal } from '../command.js';
import { keyFilterOptions, parseKeyFilter } from '../consume/filter-options.js';
import { Output } from '../consume/output.js';

/** Keys are held as Latin-1 strings, which keep any bytes and sort like them. */
const keyDeserializer = (bytes: Uint8Array | null) => bytes && Buffer.from(bytes).toString('latin1');
const tab = Buffer.from('\t');

export const command = defineCommand({
  summary: 'Print the latest committed value of each key of a topic, sorted by key; they must fit in memory',
  example: 'millrace table orders',
  positionals: [{ name: 'TOPIC', help: 'topic name' }],
  options: {
    json: { kind: 'flag', short: 'j', help: 'print one JSON object per key, instead of the key, a tab and the value' },
    last: { kind: 'count', value: 'N', min: 1, help: 'print only the N most recently changed keys, with the newest last' },
    ...keyFilterOptions,
    ...clientOptions,
  },
  run({ options, positionals: [topic = ''] }, terminal) {
    return withClient(options, terminal, async (client) => {
      await existingTopic(client, topic);
      const filter = parseKeyFilter(options);
      const onError = ({ message }: Error) => terminal.error(`millrace: ${message}\n`);
      const table = client.table<string>(topic, { keyDeserializer, filter, last: options.last, onError });
      await table.ready();
      await table.close();
      if (table.size === 0) terminal.error(`millrace: no ${filter ? 'selected ' : ''}key of ${topic} has a value\n`);
      const rows = options.last === undefined ? [...table].sort(([a], [b]) => (a < b ? -1 : 1)) : table;
      await print(rows, options.json, terminal);
      return 'done';
    });
  },
});

async function print(rows: Iterable<[string, Uint8Array]>, isJson: boolean, terminal: Terminal): Promise<void> {
  const output = new Output(terminal);
  for (const [name, value] of rows) {
    const key = Buffer.from(name, 'latin1');
    if (isJson) output.text(`{"key":${jsonNullableBytes(key)},"value":${jsonNullableBytes(value)}}\n`);
    else output.line(Buffer.concat([key, tab, value]), 0, key.length + tab.length + value.length);
    await output.backpressure();
  }
  output.flush();
  await output.backpressure();
}
