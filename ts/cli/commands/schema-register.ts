import { clientOptions, jsonOption } from '../client/bootstrap.js';
import { defineCommand } from '../command.js';
import { definitionOptions, fileArgument, readDefinition, subjectArgument } from '../schema/arguments.js';
import { withRegistry } from '../schema/session.js';

export const command = defineCommand({
  summary: 'Add an Avro, Protobuf or JSON schema as the next version of a subject',
  example: `echo '"int"' | millrace schema register orders-value`,
  positionals: [subjectArgument, fileArgument],
  options: { ...definitionOptions, ...jsonOption, ...clientOptions },
  async run({ options, positionals: [subject = '', file = '-'] }, terminal) {
    const definition = await readDefinition(file, options);
    return withRegistry(options, terminal, async (registry) => {
      await registry.register(subject, definition);
      const { version, id, type } = await registry.lookup(subject, definition);
      terminal.out(
        options.json
          ? `${JSON.stringify({ subject, version, id, type })}\n`
          : `${subject} version ${version} has schema ID ${id}\n`,
      );
      return 'done';
    });
  },
});
