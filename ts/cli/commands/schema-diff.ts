import { diffSchemas } from '@millrace/client/internal/registry/display';
import { clientOptions, jsonOption } from '../client/bootstrap.js';
import { printable } from '../client/columns.js';
import { defineCommand } from '../command.js';
import { parseVersion, subjectArgument } from '../schema/arguments.js';
import { withRegistry } from '../schema/session.js';

export const command = defineCommand({
  summary: 'Compare two versions of a subject',
  example: 'millrace schema diff orders-value',
  positionals: [
    subjectArgument,
    { name: 'OLD', help: 'version number (default: the one before the latest)', isOptional: true },
    { name: 'NEW', help: 'version number (default: latest)', isOptional: true },
  ],
  options: { ...jsonOption, ...clientOptions },
  run({ options, positionals: [subject = '', oldText, newText] }, terminal) {
    const [oldVersion, newVersion] = [parseVersion(oldText), parseVersion(newText)];
    return withRegistry(options, terminal, async (registry) => {
      const from = oldText === undefined ? (await registry.listVersions(subject)).at(-2) : oldVersion;
      const [before, after] = await Promise.all([registry.getVersion(subject, from), registry.getVersion(subject, newVersion)]);
      const lines = diffSchemas(before, after).map(({ mark, text }) => mark + printable(text));
      if (options.json) terminal.out(`${JSON.stringify({ subject, old: before.version, new: after.version, lines })}\n`);
      else if (from === undefined) terminal.out(`${subject} has only version ${after.version}\n`);
      else
        terminal.out(`--- ${subject} version ${before.version}\n+++ ${subject} version ${after.version}\n${lines.join('\n')}\n`);
      return 'done';
    });
  },
});
