import { checkTableOptions, clientOptions, tableOptions } from '../client/bootstrap.js';
import { withClient } from '../client/client-session.js';
import { columns, durationText, plainRows, sizeText } from '../client/columns.js';
import { defineCommand } from '../command.js';

export const command = defineCommand({
  summary: "Show the cluster's nodes and the status of the node at --bootstrap",
  example: 'millrace cluster status',
  options: { ...tableOptions, ...clientOptions },
  run({ options }, terminal) {
    checkTableOptions(options);
    return withClient(options.bootstrap, terminal, async (client) => {
      const [{ clusterId, controllerId, nodes, topics }, node] = await Promise.all([
        client.admin.describeCluster(),
        client.admin.describeNode(),
      ]);
      const partitions = topics.reduce((sum, topic) => sum + topic.partitions.length, 0);
      if (options.json) {
        const status = { clusterId, controllerId, nodes, topics: topics.length, partitions, node };
        terminal.out(`${JSON.stringify(status)}\n`);
        return 'done';
      }
      if (options.tsv) {
        // One row per node. The node that responded also gets its status columns.
        const rows = nodes.map(({ nodeId, gateway, kafka }) => {
          const statusColumns =
            nodeId === node.nodeId ? [node.isReady ? 'ready' : 'not ready', node.version, node.dataSize, node.diskFree] : [];
          return [nodeId, gateway, kafka.join(','), nodeId === controllerId ? 'controller' : '', ...statusColumns];
        });
        terminal.out(plainRows(rows));
        return 'done';
      }
      terminal.out(`cluster ${clusterId}: ${counted(topics.length, 'topic')}, ${counted(partitions, 'partition')}\n\n`);
      const rows = nodes.map(({ nodeId, gateway, kafka }) => [
        nodeId,
        gateway,
        kafka.join(','),
        nodeId === controllerId ? 'yes' : '',
      ]);
      if (rows.length > 0) terminal.out(`${columns(['node', 'gateway', 'kafka', 'controller'], rows)}\n`);
      const state = node.isReady ? 'ready' : 'not ready';
      terminal.out(
        `${columns(
          [`node ${node.nodeId}`, state],
          [
            ['version', node.version],
            ['uptime', durationText(node.uptimeMs)],
            ['shards', String(node.shards)],
            ['connections', String(node.connections)],
            ['subscriptions', String(node.subscriptions)],
            ['topic data', sizeText(node.dataSize)],
            ['disk free', sizeText(node.diskFree)],
            ...node.reasons.map((reason) => ['note', reason]),
          ],
        )}`,
      );
      return 'done';
    });
  },
});

const counted = (count: number, noun: string) => `${count} ${noun}${count === 1 ? '' : 's'}`;
