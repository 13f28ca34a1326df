import { registryModes } from '@millrace/client/internal/registry/schema';
import { clientOptions, jsonOption } from '../client/bootstrap.js';
import { defineCommand } from '../command.js';
import { optionalSubjectArgument } from '../schema/arguments.js';
import { withRegistry } from '../schema/session.js';

export const command = defineCommand({
  summary: 'Show or set whether the registry or a subject accepts changes',
  example: 'millrace schema mode orders-value --set READWRITE',
  positionals: [optionalSubjectArgument],
  options: {
    set: {
      kind: 'choice',
      choices: [...registryModes, 'default'],
      help: 'READONLY rejects changes, and IMPORT accepts schemas with given IDs',
    },
    ...jsonOption,
    ...clientOptions,
  },
  run({ options, positionals: [subject] }, terminal) {
    return withRegistry(options, terminal, async (registry) => {
      if (options.set !== undefined) await registry.setMode(options.set === 'default' ? null : options.set, subject);
      const mode = await registry.getMode(subject);
      terminal.out(`${options.json ? JSON.stringify({ subject, mode }) : mode}\n`);
      return 'done';
    });
  },
});
