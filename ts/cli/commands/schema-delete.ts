import { clientOptions, jsonOption } from '../client/bootstrap.js';
import { defineCommand } from '../command.js';
import { parseVersion, subjectArgument, versionArgument } from '../schema/arguments.js';
import { withRegistry } from '../schema/session.js';

export const command = defineCommand({
  summary: 'Delete a subject or one of its versions; existing records stay readable',
  example: 'millrace schema delete orders-value',
  positionals: [subjectArgument, { ...versionArgument, help: 'version number, or latest (default: all versions)' }],
  options: {
    permanent: { kind: 'flag', help: 'remove what was deleted before for good; its records can then no longer be decoded' },
    ...jsonOption,
    ...clientOptions,
  },
  run({ options, positionals: [subject = '', versionText] }, terminal) {
    const { permanent } = options;
    const chosen = versionText === undefined ? undefined : parseVersion(versionText);
    return withRegistry(options, terminal, async (registry) => {
      // A request to delete "latest" would delete another version if it were retried.
      const version = chosen === 'latest' ? (await registry.getVersion(subject, chosen, { deleted: permanent })).version : chosen;
      const deleted = await registry.delete(subject, { version, permanent });
      const text = `${permanent ? 'permanently ' : ''}deleted ${subject} version${deleted.length === 1 ? '' : 's'} ${deleted.join(', ')}`;
      terminal.out(`${options.json ? JSON.stringify({ subject, deleted, permanent }) : text}\n`);
      return 'done';
    });
  },
});
