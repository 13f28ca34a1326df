// What the CLI and the console derive from a group's status.

import { appendTo } from '@millrace/common/collections';
import type { GroupMemberStatus, GroupReset, GroupStatus, LocatedRecord } from './generated/api.js';

export type {
  GroupConfigStatus,
  GroupMemberStatus,
  GroupPartitionStatus,
  GroupReset,
  GroupStatus,
  GroupSummary,
  OffsetChange,
  PartitionSelection,
} from './generated/api.js';

export type ResetTarget = GroupReset['to'];

/** The sum of the known lags, or undefined if no partition has one. */
export function totalLagOf(partitions: GroupStatus['partitions']): number | undefined {
  const lags = partitions.flatMap(({ lag }) => lag ?? []);
  return lags.length === 0 ? undefined : lags.reduce((sum, lag) => sum + lag, 0);
}

/** Returns a lookup of the members that a partition is assigned to. Only in a share group can there be several. */
export function ownersIn({ members }: GroupStatus): (topic: string, partition: number) => readonly GroupMemberStatus[] {
  const owners = new Map<string, GroupMemberStatus[]>();
  for (const member of members) {
    for (const { topic, partitions } of member.assignment) {
      for (const partition of partitions) appendTo(owners, `${topic} ${partition}`, member);
    }
  }
  return (topic, partition) => owners.get(`${topic} ${partition}`) ?? [];
}

/** Formats a member's partitions, with runs as ranges: "orders:0-2,5 refunds:1". */
export function assignmentText({ assignment }: GroupMemberStatus): string {
  const topics = assignment.map(({ topic, partitions }) => {
    const runs: [number, number][] = [];
    for (const partition of [...partitions].sort((a, b) => a - b)) {
      const run = runs.at(-1);
      if (run?.[1] === partition - 1) run[1] = partition;
      else runs.push([partition, partition]);
    }
    return `${topic}:${runs.map(([first, last]) => (first === last ? first : `${first}-${last}`)).join(',')}`;
  });
  return topics.join(' ');
}

/** Explains why a group has no record to read at its committed offset. */
export function noRecordText({ lastStable, highWatermark }: LocatedRecord): string {
  return lastStable < highWatermark
    ? `an open transaction holds back committed readers at offset ${lastStable}; it must end or be aborted`
    : 'the group has read every record of this partition';
}
