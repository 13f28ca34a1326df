import type { ShardMove } from '../../model/shard-moves.js';
import { clientOptions, jsonOption } from '../client/bootstrap.js';
import { withGateway } from '../client/client-session.js';
import { requestNode } from '../client/rest.js';
import { shardTable } from '../cluster/shard-moves.js';
import { defineCommand } from '../command.js';

export const command = defineCommand({
  summary: "Show which shard of its node holds each of a topic's replicas",
  example: 'millrace shard list orders',
  positionals: [{ name: 'TOPIC', help: 'topic name' }],
  options: { ...jsonOption, ...clientOptions },
  run({ options, positionals: [topic = ''] }, terminal) {
    return withGateway(options, terminal, async (address) => {
      const response = await requestNode(address, { method: 'GET', path: `/api/v1/topics/${encodeURIComponent(topic)}/shards` });
      terminal.out(
        options.json ? `${JSON.stringify(response)}\n` : shardTable(response['replicas'] as readonly ShardMove[], 'shard'),
      );
      return 'done';
    });
  },
});
