import { clientOptions, jsonOption } from '../client/bootstrap.js';
import { withClient } from '../client/client-session.js';
import { withTopicSuggestion } from '../client/topics.js';
import { defineCommand } from '../command.js';

export const command = defineCommand({
  summary: 'Delete a topic and all its records, immediately and permanently',
  example: 'millrace topic delete orders',
  positionals: [{ name: 'NAME', help: 'topic name' }],
  options: { ...jsonOption, ...clientOptions },
  run({ options, positionals: [name = ''] }, terminal) {
    return withClient(options, terminal, (client) =>
      withTopicSuggestion(client, name, async () => {
        await client.admin.deleteTopic(name);
        terminal.out(options.json ? `${JSON.stringify({ deleted: name })}\n` : `deleted ${name}\n`);
        return 'done' as const;
      }),
    );
  },
});
