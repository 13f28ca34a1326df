import { parseRecord } from '../client/pairs.js';
import { readFileOfOption } from '../client/secrets.js';
import { defineCommand } from '../command.js';
import { connectorArgument, controlOptions, withControl } from '../connect/control.js';
import { UsageError } from '../usage-error.js';

export const command = defineCommand({
  summary: 'Validate and create a connector',
  example: "millrace connector create logs --class file-source -c 'file=/var/log/shop/*.log' -c topic=logs",
  positionals: connectorArgument,
  options: {
    class: { kind: 'text', value: 'PLUGIN', help: 'the connector.class; millrace connector plugins lists them' },
    config: {
      kind: 'list',
      short: 'c',
      value: 'KEY=VALUE',
      help: `a setting; give secrets as '\${env:NAME}' or '\${file:PATH}'`,
    },
    file: {
      kind: 'text',
      short: 'f',
      value: 'FILE',
      help: 'JSON file with the settings, alone or under "config" as for Kafka Connect',
    },
    ...controlOptions,
  },
  run({ options, positionals: [name = ''] }, terminal) {
    const config = {
      ...(options.file !== undefined && readConfig(options.file)),
      ...parseRecord('config', options.config),
      ...(options.class !== undefined && { 'connector.class': options.class }),
      name,
    };
    return withControl(options, terminal, async (control) => {
      await control.create(name, config);
      return `created connector ${name}\n`;
    });
  },
});

function readConfig(path: string): object {
  const text = readFileOfOption('--file', path);
  try {
    const content = JSON.parse(text);
    return typeof content.config === 'object' ? content.config : content;
  } catch {
    // The parser's message quotes the file, which may hold a password.
    throw new UsageError(`${path} must hold a JSON object`);
  }
}
