import type { Client, GroupSummary } from '@millrace/client';
import { totalLagOf } from '@millrace/protocol/admin/group-lag';
import { checkTableOptions, clientOptions, tableOptions } from '../client/bootstrap.js';
import { withClient } from '../client/client-session.js';
import { columns, plainRows } from '../client/columns.js';
import { defineCommand } from '../command.js';

const concurrency = 16;

export const command = defineCommand({
  summary: 'List the consumer groups and share groups, with their members and lag',
  example: 'millrace group list',
  options: {
    type: { kind: 'choice', choices: ['classic', 'consumer', 'share'], help: 'list only groups of this type' },
    ...tableOptions,
    ...clientOptions,
  },
  run({ options }, terminal) {
    checkTableOptions(options);
    return withClient(options, terminal, async (client) => {
      const listed = (await client.admin.listGroups()).filter(({ type }) => type === (options.type ?? type));
      const groups: Awaited<ReturnType<typeof withDetails>>[] = [];
      for (let at = 0; at < listed.length; at += concurrency)
        groups.push(...(await Promise.all(listed.slice(at, at + concurrency).map((group) => withDetails(client, group)))));
      const rows = groups.map(({ groupId, type, state, memberCount, lag }) => [
        groupId,
        type,
        state,
        memberCount ?? '-',
        lag ?? '-',
      ]);
      if (options.json) terminal.out(`${JSON.stringify(groups)}\n`);
      else if (options.tsv) terminal.out(plainRows(rows));
      else if (rows.length > 0) terminal.out(columns(['group', 'type', 'state', 'members', 'lag'], rows));
      else terminal.out('no groups; start one with millrace consume TOPIC --group NAME\n');
      return 'done';
    });
  },
});

/** The group may have been deleted since it was listed. */
async function withDetails(client: Client, group: GroupSummary) {
  const status = await client.admin.describeGroup(group.groupId).catch(() => undefined);
  return { ...group, memberCount: status?.members.length, lag: totalLagOf(status?.partitions ?? []) };
}
