import { compatibilityLevels } from '@millrace/client/internal/registry/schema';
import { clientOptions, jsonOption } from '../client/bootstrap.js';
import { defineCommand } from '../command.js';
import { optionalSubjectArgument } from '../schema/arguments.js';
import { withRegistry } from '../schema/session.js';

export const command = defineCommand({
  summary: 'Show or set the compatibility level that new versions must meet',
  example: 'millrace schema compatibility orders-value --set FULL',
  positionals: [optionalSubjectArgument],
  options: {
    set: {
      kind: 'choice',
      choices: [...compatibilityLevels, 'default'],
      help: 'BACKWARD: new readers can read old data; FORWARD: the reverse; FULL: both; TRANSITIVE: against all versions',
    },
    ...jsonOption,
    ...clientOptions,
  },
  run({ options, positionals: [subject] }, terminal) {
    return withRegistry(options, terminal, async (registry) => {
      if (options.set !== undefined) await registry.setCompatibility(options.set === 'default' ? null : options.set, subject);
      const compatibility = await registry.getCompatibility(subject);
      terminal.out(`${options.json ? JSON.stringify({ subject, compatibility }) : compatibility}\n`);
      return 'done';
    });
  },
});
