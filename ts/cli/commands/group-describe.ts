import { assignmentText, ownersIn, totalLagOf } from '../../model/group-lag.js';
import type { GroupStatus } from '../../sdk/node/index.js';
import { checkTableOptions, clientOptions, tableOptions } from '../client/bootstrap.js';
import { withClient } from '../client/client-session.js';
import { columns, counted, plainRows, printable } from '../client/columns.js';
import { withGroupSuggestion } from '../client/groups.js';
import { defineCommand } from '../command.js';

export const command = defineCommand({
  summary: "Show a group's members, and its offset and lag in each partition",
  example: 'millrace group describe shipping',
  positionals: [{ name: 'GROUP', help: 'group id' }],
  options: { ...tableOptions, ...clientOptions },
  run({ options, positionals: [groupId = ''] }, terminal) {
    checkTableOptions(options);
    return withClient(options, terminal, async (client) => {
      const status = await withGroupSuggestion(client, groupId, () => client.admin.describeGroup(groupId));
      if (options.json) terminal.out(`${JSON.stringify(status)}\n`);
      else terminal.out(options.tsv ? plainRows(partitionRows(status)) : format(status));
      return 'done';
    });
  },
});

function format(status: GroupStatus): string {
  const { groupId, type, state, assignor, coordinatorId, members, partitions } = status;
  const lag = totalLagOf(partitions);
  const facts = [
    state,
    counted(members.length, 'member'),
    ...(lag === undefined ? [] : [`lag ${lag}`]),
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
  ];
  return [
    `${printable(`${type} group ${groupId}: ${facts.join(', ')}`)}\n`,
    ...(members.length === 0 ? [] : [columns(['member', 'instance', 'client', 'host', 'partitions'], memberRows)]),
    ...(partitions.length === 0 ? [] : [columns(partitionHeading, partitionRows(status))]),
  ].join('\n');
}

function partitionRows(status: GroupStatus) {
  const ownersOf = ownersIn(status);
  return status.partitions.map(({ topic, partition, offset = '-', highWatermark = '-', lag = '-' }) => {
    const owners = ownersOf(topic, partition);
    const member = owners.length > 1 ? counted(owners.length, 'member') : (owners[0]?.memberId ?? '-');
    return [topic, partition, offset, highWatermark, lag, member];
  });
}
