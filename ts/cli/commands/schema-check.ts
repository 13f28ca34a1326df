import { clientOptions, jsonOption } from '../client/bootstrap.js';
import { printable } from '../client/columns.js';
import { defineCommand } from '../command.js';
import { definitionOptions, fileArgument, readDefinition, subjectArgument } from '../schema/arguments.js';
import { withRegistry } from '../schema/session.js';

export const command = defineCommand({
  summary: 'Test whether a schema is compatible with a subject; exits with 1 if not',
  example: `echo '"long"' | millrace schema check orders-value`,
  positionals: [subjectArgument, fileArgument],
  options: { ...definitionOptions, ...jsonOption, ...clientOptions },
  async run({ options, positionals: [subject = '', file = '-'] }, terminal) {
    const definition = await readDefinition(file, options);
    return withRegistry(options, terminal, async (registry) => {
      const { isCompatible, messages } = await registry.checkCompatibility(subject, definition);
      const level = await registry.getCompatibility(subject);
      const verdict = `${isCompatible ? 'compatible' : 'not compatible'} with ${subject} at the level ${level}`;
      terminal.out(
        `${options.json ? JSON.stringify({ isCompatible, level, messages }) : [verdict, ...messages.map(printable)].join('\n  ')}\n`,
      );
      return isCompatible ? 'done' : 'failed';
    });
  },
});
