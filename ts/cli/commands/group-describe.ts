import { AuthorizationError, type Client, type GroupConfigStatus, GroupError, type GroupStatus } from '@millrace/client';
import { assignmentText, ownersIn, totalLagOf } from '@millrace/protocol/admin/group-lag';
import { checkTableOptions, clientOptions, tableOptions } from '../client/bootstrap.js';
import { withClient } from '../client/client-session.js';
import { columns, counted, plainRows, printable } from '../client/columns.js';
import { withGroupSuggestion } from '../client/groups.js';
import { defineCommand } from '../command.js';

export const command = defineCommand({
  summary: "Show a group's members, its offset and lag in each partition, and the configs that are set on it",
  example: 'millrace group describe shipping',
  positionals: [{ name: 'GROUP', help: 'group id' }],
  options: { ...tableOptions, ...clientOptions },
  run({ options, positionals: [groupId = ''] }, terminal) {
    checkTableOptions(options);
    return withClient(options, terminal, async (client) => {
      const configs = await readableConfigs(client, groupId);
      const own = configs.filter(({ source }) => source === 'group').map(({ name, value }) => [name, value]);
      const configTable = own.length === 0 ? '' : `\n${columns(['config', 'value'], own)}`;
      const status = await withGroupSuggestion(client, groupId, () => client.admin.describeGroup(groupId)).catch((error) => {
        // Configs are often set before the first member joins.
        if (error instanceof GroupError && error.code === 'group-id-not-found' && own.length > 0) return undefined;
        throw error;
      });
      if (options.json) terminal.out(`${JSON.stringify({ groupId, ...status, configs })}\n`);
      else if (options.tsv) terminal.out(plainRows(status === undefined ? [] : partitionRows(status)));
      else if (status === undefined) terminal.out(`group ${printable(groupId)} does not exist, but has configs\n${configTable}`);
      else terminal.out(format(status) + configTable);
      return 'done';
    });
  },
});

/** Reading configs needs a permission of its own. Without it, the rest of the description is still shown. */
function readableConfigs(client: Client, groupId: string): Promise<readonly GroupConfigStatus[]> {
  return client.admin.describeGroupConfigs(groupId).catch((error: unknown) => {
    if (error instanceof AuthorizationError) return [];
    throw error;
  });
}

function format(status: GroupStatus): string {
  const { groupId, type, state, assignor, coordinatorId, members, partitions, deadLetterTopic } = status;
  const lag = totalLagOf(partitions);
  const facts = [
    state,
    counted(members.length, 'member'),
    ...(lag === undefined ? [] : [`lag ${lag}`]),
    ...(deadLetterTopic === undefined ? [] : [`dead-letter topic ${deadLetterTopic}`]),
    ...(assignor === '' ? [] : [`assignor ${assignor}`]),
    `coordinator on node ${coordinatorId}`,
  ];
  const memberRows = members.map((member) => {
    const { memberId, instanceId = '-', clientId, clientHost } = member;
    return [memberId, instanceId, clientId || '-', clientHost.replace(/^\//, ''), assignmentText(member) || '-'];
  });
  const partitionHeading = [
    'topic',
    'partition',
    type === 'share' ? 'start offset' : 'committed',
    'high watermark',
    'lag',
    'member',
    ...(type === 'share' ? ['postponed', 'archiving'] : []),
  ];
  return [
    `${printable(`${type} group ${groupId}: ${facts.join(', ')}`)}\n`,
    ...(members.length === 0 ? [] : [columns(['member', 'instance', 'client', 'host', 'partitions'], memberRows)]),
    ...(partitions.length === 0 ? [] : [columns(partitionHeading, partitionRows(status))]),
  ].join('\n');
}

function partitionRows(status: GroupStatus) {
  const ownersOf = ownersIn(status);
  return status.partitions.map(
    ({ topic, partition, offset = '-', highWatermark = '-', lag = '-', postponed = '-', archiving = '-' }) => {
      const owners = ownersOf(topic, partition);
      const member = owners.length > 1 ? counted(owners.length, 'member') : (owners[0]?.memberId ?? '-');
      return [topic, partition, offset, highWatermark, lag, member, ...(status.type === 'share' ? [postponed, archiving] : [])];
    },
  );
}
