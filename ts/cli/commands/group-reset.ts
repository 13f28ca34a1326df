import type { OffsetChange, ResetTarget } from '@millrace/client';
import { parseCount } from '@millrace/common/quantities';
import type { PartitionSelection } from '@millrace/protocol/admin/group-status';
import { clientOptions, jsonOption } from '../client/bootstrap.js';
import { withClient } from '../client/client-session.js';
import { columns, counted } from '../client/columns.js';
import { withGroupSuggestion } from '../client/groups.js';
import { checkedPartition, existingTopic } from '../client/topics.js';
import { defineCommand, type Invocation } from '../command.js';
import { parseTime } from '../consume/from.js';
import { UsageError } from '../usage-error.js';

const targets = 'earliest, latest, an offset, @MILLISECONDS or @ISO8601';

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

export const command = defineCommand({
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
      terminal.out(json ? `${JSON.stringify({ dryRun: !execute, changes })}\n` : format(changes, execute));
      return 'done';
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
  if (to.startsWith('@')) return { timestamp: parseTime('--to', to) };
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

function format(changes: readonly OffsetChange[], isExecuted: boolean): string {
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
