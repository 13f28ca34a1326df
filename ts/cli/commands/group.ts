// The commands that start with `millrace group`.

import {
  AuthorizationError,
  type Client,
  type GroupConfigStatus,
  GroupError,
  type GroupStatus,
  type GroupSummary,
  type OffsetChange,
  type ResetTarget,
} from '@millrace/client';
import { countJobs, type JobCounts } from '@millrace/client/internal/core/queue/job-counts';
import { slicesOf } from '@millrace/common/collections';
import { durationText, parseCount } from '@millrace/common/quantities';
import { assignmentText, ownersIn, type PartitionSelection, totalLagOf } from '@millrace/protocol/admin/group-status';
import { clientOptions, jsonOption, printResult, tableOptions } from '../client/bootstrap.js';
import { withClient } from '../client/client-session.js';
import { columns, counted, listing, plainRows, printable } from '../client/columns.js';
import { withGroupSuggestion } from '../client/groups.js';
import { configOption, parseConfigChanges, withPlainUnits } from '../client/pairs.js';
import { checkedPartition, existingTopic } from '../client/topics.js';
import { defineCommand, type Invocation } from '../command.js';
import { parseTimePosition, timeForms } from '../consume/from.js';
import { UsageError } from '../usage-error.js';

const concurrency = 16;

export const groupList = defineCommand({
  summary: 'List the consumer groups and share groups, with their members and lag',
  example: 'millrace group list',
  options: {
    type: { kind: 'choice', choices: ['classic', 'consumer', 'share'], help: 'list only groups of this type' },
    ...tableOptions,
    ...clientOptions,
  },
  run({ options }, terminal) {
    return withClient(options, terminal, async (client) => {
      const listed = (await client.admin.listGroups()).filter(({ type }) => type === (options.type ?? type));
      const groups: Awaited<ReturnType<typeof withDetails>>[] = [];
      for (const slice of slicesOf(listed, concurrency))
        groups.push(...(await Promise.all(slice.map((group) => withDetails(client, group)))));
      const rows = groups.map((each) => [each.groupId, each.type, each.state, each.memberCount ?? '-', each.lag ?? '-']);
      const heading = ['group', 'type', 'state', 'members', 'lag'];
      const ifEmpty = 'no groups; start one with millrace consume TOPIC --group NAME';
      return printResult(terminal, options, groups, () => listing(options, heading, rows, ifEmpty));
    });
  },
});

/** Adds a group's member count and lag. They are missing if it cannot be described, as when it was deleted after the listing. */
async function withDetails(client: Client, group: GroupSummary) {
  const status = await client.admin.describeGroup(group.groupId).catch(() => undefined);
  return { ...group, memberCount: status?.members.length, lag: totalLagOf(status?.partitions ?? []) };
}

export const groupDescribe = defineCommand({
  summary: "Show a group's members, its offset and lag in each partition, and the configs that are set on it",
  example: 'millrace group describe shipping',
  positionals: [{ name: 'GROUP', help: 'group id' }],
  options: { ...tableOptions, ...clientOptions },
  run({ options, positionals: [groupId = ''] }, terminal) {
    return withClient(options, terminal, async (client) => {
      const configs = await readableConfigs(client, groupId);
      const own = configs.filter(({ source }) => source === 'group').map(({ name, value }) => [name, value]);
      const configTable = own.length === 0 ? '' : `\n${columns(['config', 'value'], own)}`;
      const status = await withGroupSuggestion(client, groupId, () => client.admin.describeGroup(groupId)).catch((error) => {
        // Configs are often set before the first member joins.
        if (error instanceof GroupError && error.code === 'group-id-not-found' && own.length > 0) return undefined;
        throw error;
      });
      const jobs = status?.type === 'share' && !options.tsv ? await countJobs(client, status) : undefined;
      if (options.json) terminal.out(`${JSON.stringify({ groupId, ...status, jobs, configs })}\n`);
      else if (options.tsv) terminal.out(plainRows(status === undefined ? [] : partitionRows(status)));
      else if (status === undefined) terminal.out(`group ${printable(groupId)} does not exist, but has configs\n${configTable}`);
      else terminal.out(format(status, jobs) + configTable);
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

function jobsText({ oldestAt, nextAt: _, problem, ...counts }: JobCounts): string {
  const facts = Object.entries(counts).flatMap(([name, count]) => (count === undefined ? [] : `${count} ${name}`));
  const age = oldestAt === undefined ? '' : `; the oldest due job is ${durationText(Math.max(0, Date.now() - oldestAt))} old`;
  return `jobs: ${facts.join(', ')}${age}\n${problem === undefined ? '' : `scheduled jobs are overdue: ${printable(problem)}\n`}`;
}

function format(status: GroupStatus, jobs: JobCounts | undefined): string {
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
    `${printable(`${type} group ${groupId}: ${facts.join(', ')}`)}\n${jobs === undefined ? '' : jobsText(jobs)}`,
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

export const groupAlter = defineCommand({
  summary: "Change a group's configs; the group need not exist yet",
  example: 'millrace group alter mailers --config share.delivery.count.limit=10',
  positionals: [{ name: 'GROUP', help: 'group id' }],
  options: {
    config: {
      ...configOption,
      help: 'set a group config by its Kafka name, such as share.auto.offset.reset or consumer.session.timeout.ms',
    },
    'delete-config': { kind: 'list', value: 'k', help: 'reset a group config to its default' },
    ...jsonOption,
    ...clientOptions,
  },
  run({ options, positionals: [groupId = ''] }, terminal) {
    const changes = parseConfigChanges(withPlainUnits(options.config), options['delete-config']);
    const changed = Object.keys(changes);
    if (changed.length === 0) throw new UsageError('nothing to change: pass --config k=v or --delete-config k');
    return withClient(options, terminal, async (client) => {
      await client.admin.alterGroupConfigs(groupId, changes);
      return printResult(terminal, options, { groupId, configs: changes }, `altered ${groupId}: ${changed.join(', ')}\n`);
    });
  },
});

const targets = `earliest, latest, an offset, ${timeForms}`;

const options = {
  to: { kind: 'text', value: 'POSITION', help: `${targets}; an offset outside a log becomes the nearer end of that log` },
  shift: { kind: 'text', value: 'N', help: 'instead of --to: move each offset by N, which is negative to go back' },
  topic: {
    kind: 'list',
    short: 't',
    value: 'NAME[:P,…]',
    help: 'a topic, or some of its partitions; without it, every partition in which the group has an offset',
  },
  execute: { kind: 'flag', help: 'store the new offsets; without it, they are only shown' },
  ...jsonOption,
  ...clientOptions,
} as const;

export const groupReset = defineCommand({
  summary: 'Move the offsets of a group that has no members; a dry run unless --execute is given',
  example: 'millrace group reset shipping --topic orders --to earliest --execute',
  positionals: [{ name: 'GROUP', help: 'group id' }],
  options,
  run({ options: given, positionals: [groupId = ''] }, terminal) {
    const { execute, json, topic } = given;
    const reset = { to: targetOf(given), topics: topic.length === 0 ? undefined : topic.map(selectionOf), dryRun: !execute };
    return withClient(given, terminal, async (client) => {
      for (const selection of reset.topics ?? []) {
        const description = await existingTopic(client, selection.topic);
        for (const partition of selection.partitions ?? []) checkedPartition(description, partition);
      }
      const changes = await withGroupSuggestion(client, groupId, () => client.admin.resetGroupOffsets(groupId, reset));
      return printResult(terminal, { json }, { dryRun: !execute, changes }, () => formatChanges(changes, execute));
    });
  },
});

function targetOf({ to, shift }: Invocation<typeof options>['options']): ResetTarget {
  if (shift !== undefined && to === undefined) {
    if (/^[+-]?\d+$/.test(shift) && Number.isSafeInteger(Number(shift))) return { shift: Number(shift) };
    throw new UsageError(`--shift must be an integer such as -100, not "${shift}"`);
  }
  if (to === undefined || shift !== undefined) throw new UsageError(`give either --to (${targets}) or --shift N`);
  // The words of `consume --from` are accepted too.
  if (to === 'earliest' || to === 'beginning') return 'earliest';
  if (to === 'latest' || to === 'end') return 'latest';
  const timestamp = parseTimePosition('--to', to);
  if (timestamp !== undefined) return { timestamp };
  const offset = parseCount(to);
  if (offset !== undefined) return { offset };
  throw new UsageError(`--to must be ${targets}, not "${to}"${/^[+-]\d/.test(to) ? `; for a shift, use --shift ${to}` : ''}`);
}

function selectionOf(text: string): PartitionSelection {
  const [, topic, partitions] = /^([^:]+)(?::(\d{1,9}(?:,\d{1,9})*))?$/.exec(text) ?? [];
  if (topic === undefined)
    throw new UsageError(`--topic must be a name, or a name with partitions such as orders:0,2, not "${text}"`);
  return { topic, partitions: partitions?.split(',').map(Number) };
}

function formatChanges(changes: readonly OffsetChange[], isExecuted: boolean): string {
  const rows = changes.map(({ topic, partition, before, after }) => [
    topic,
    partition,
    before ?? '-',
    after,
    before === undefined ? '-' : after - before,
  ]);
  const outcome = isExecuted
    ? `reset ${counted(changes.length, 'offset')}`
    : 'dry run: nothing was changed; add --execute to reset';
  return `${columns(['topic', 'partition', 'before', 'after', 'change'], rows)}${outcome}\n`;
}

export const groupDelete = defineCommand({
  summary: 'Delete a group that has no members, with its offsets',
  example: 'millrace group delete shipping',
  positionals: [{ name: 'GROUP', help: 'group id' }],
  options: { ...jsonOption, ...clientOptions },
  run({ options, positionals: [groupId = ''] }, terminal) {
    return withClient(options, terminal, async (client) => {
      await withGroupSuggestion(client, groupId, () => client.admin.deleteGroup(groupId));
      return printResult(terminal, options, { deleted: groupId }, `deleted ${groupId}\n`);
    });
  },
});
