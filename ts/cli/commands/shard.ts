// The commands that start with `millrace shard`.

import { adminAt } from '../client/admin.js';
import { clientOptions, jsonOption, printResult } from '../client/bootstrap.js';
import { withGateway } from '../client/client-session.js';
import { shardTable } from '../cluster/shard-moves.js';
import { defineCommand } from '../command.js';
import { UsageError } from '../usage-error.js';

export const shardList = defineCommand({
  summary: "Show which shard and drive of its node holds each of a topic's replicas",
  example: 'millrace shard list orders',
  positionals: [{ name: 'TOPIC', help: 'topic name' }],
  options: { ...jsonOption, ...clientOptions },
  run({ options, positionals: [topic = ''] }, terminal) {
    return withGateway(options, terminal, async (address) => {
      const response = await adminAt(address).describeShards({ topic });
      return printResult(terminal, options, response, () => shardTable(response.replicas, 'shard'));
    });
  },
});

export const shardMove = defineCommand({
  summary: 'Move a replica to another shard of its node, without copying it',
  example: 'millrace shard move orders --partition 0 --node 1 --to 0',
  positionals: [{ name: 'TOPIC', help: 'topic name' }],
  options: {
    partition: { kind: 'count', short: 'p', value: 'N', min: 0, max: 100_000, help: 'partition number' },
    node: { kind: 'count', value: 'ID', min: 1, help: 'the node that holds the replica' },
    to: { kind: 'count', value: 'SHARD', min: 0, help: 'the new shard, counted from 0' },
    ...jsonOption,
    ...clientOptions,
  },
  run({ options, positionals: [topic = ''] }, terminal) {
    const { partition, node: nodeId, to: shard } = options;
    if (partition === undefined || nodeId === undefined || shard === undefined)
      throw new UsageError('pass --partition, --node and --to');
    return withGateway(options, terminal, async (address) => {
      const move = { topic, partition, nodeId, shard };
      await adminAt(address).moveToShards({ moves: [move] });
      return printResult(terminal, options, move, `moving ${topic}-${partition} to shard ${shard} of node ${nodeId}\n`);
    });
  },
});
