// The command `millrace set`, which writes one record with a key, or a tombstone that deletes the key.
//
// `--if-offset` and `--if-absent` make the write a compare-and-set, which only a state topic accepts. That is a compacted topic
// that was created with the kind `state` (docs/state.md).

import { clientOptions } from '../client/bootstrap.js';
import { withClient } from '../client/client-session.js';
import { existingTopic } from '../client/topics.js';
import { defineCommand } from '../command.js';
import { UsageError } from '../usage-error.js';

export const command = defineCommand({
  summary: 'Set or delete one key of a topic, and print the offset of its record',
  example: 'millrace set scores ann 7',
  positionals: [
    { name: 'TOPIC', help: 'topic name' },
    { name: 'KEY', help: 'the key, as text' },
    { name: 'VALUE', help: 'the value, as text', isOptional: true },
  ],
  options: {
    delete: { kind: 'flag', help: 'write a tombstone instead of a value' },
    'if-offset': { kind: 'count', value: 'N', help: "on a state topic, fail unless the key's latest record has this offset" },
    'if-absent': { kind: 'flag', help: 'on a state topic, fail if the key has a value' },
    ...clientOptions,
  },
  run({ options, positionals: [topic = '', key = '', value = null] }, terminal) {
    const { 'if-offset': ifOffset, 'if-absent': ifAbsent } = options;
    if ((options.delete === true) !== (value === null)) throw new UsageError('give either a VALUE or --delete');
    if (ifAbsent && ifOffset !== undefined) throw new UsageError('--if-offset and --if-absent cannot be used together');
    return withClient(options, terminal, async (client) => {
      await existingTopic(client, topic);
      // For `--if-absent`, `ifOffset` is present but undefined, which tells the SDK that the key must have no value.
      const { offset } = await client
        .producer()
        .send({ topic, key, value, ...((ifAbsent || ifOffset !== undefined) && { ifOffset }) });
      terminal.out(`${offset}\n`);
      return 'done';
    });
  },
});
