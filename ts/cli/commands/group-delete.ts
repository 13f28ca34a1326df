import { clientOptions, jsonOption } from '../client/bootstrap.js';
import { withClient } from '../client/client-session.js';
import { withGroupSuggestion } from '../client/groups.js';
import { defineCommand } from '../command.js';

export const command = defineCommand({
  summary: 'Delete a group that has no members, with its offsets',
  example: 'millrace group delete shipping',
  positionals: [{ name: 'GROUP', help: 'group id' }],
  options: { ...jsonOption, ...clientOptions },
  run({ options, positionals: [groupId = ''] }, terminal) {
    return withClient(options, terminal, async (client) => {
      await withGroupSuggestion(client, groupId, () => client.admin.deleteGroup(groupId));
      terminal.out(options.json ? `${JSON.stringify({ deleted: groupId })}\n` : `deleted ${groupId}\n`);
      return 'done';
    });
  },
});
