import { checkTableOptions, clientOptions, tableOptions } from '../client/bootstrap.js';
import { withClient } from '../client/client-session.js';
import { columns, plainRows } from '../client/columns.js';
import { defineCommand } from '../command.js';

export const command = defineCommand({
  summary: 'List all topics with their replication factor and health',
  example: 'millrace topic list --json',
  options: { ...tableOptions, ...clientOptions },
  run({ options }, terminal) {
    checkTableOptions(options);
    return withClient(options, terminal, async (client) => {
      const topics = [...(await client.admin.listTopics())].sort((a, b) => (a.name < b.name ? -1 : 1));
      const rows = topics.map(({ name, partitions, replicationFactor, durability, health }) => {
        return [name, partitions.length, replicationFactor, durability, health];
      });
      const heading = ['topic', 'partitions', 'replicas', 'durability', 'health'];
      const table = () => (options.tsv ? plainRows(rows) : columns(heading, rows));
      terminal.out(options.json ? `${JSON.stringify(topics)}\n` : table());
      return 'done';
    });
  },
});
