import { noNode } from '../../model/cluster.js';
import type { PartitionImage } from '../metadata/image.js';
import type { Delta } from '../metadata/reducer.js';

interface ChangeKind {
  readonly level: 'info' | 'warn';
  readonly text: string;
  matches(before: PartitionImage, after: PartitionImage): boolean;
}

const namesMax = 10;

/** A change is reported as the first kind that matches. */
const changeKinds: readonly ChangeKind[] = [
  {
    level: 'warn',
    text: 'partitions are led by the longest log that was found, after a crash or a recovery',
    matches: (before, after) => isUncleanElection(before, after) && before.lastKnownElr.length > 0,
  },
  {
    level: 'warn',
    text: 'partitions have a new leader that may lack committed records, because no replica is known to have all of them',
    matches: isUncleanElection,
  },
  {
    level: 'warn',
    text: 'partitions are offline, and every complete replica has lost its data; see millrace cluster elect-leaders --unclean',
    matches: (before, after) => hasNoCandidate(after) && !hasNoCandidate(before),
  },
  {
    level: 'warn',
    text: 'partitions are offline until a replica with all committed records returns',
    matches: (before, after) => after.leader === noNode && before.leader !== noNode,
  },
  { level: 'info', text: 'reassignments have started', matches: (before, after) => !before.reassignment && !!after.reassignment },
  { level: 'info', text: 'reassignments have ended', matches: (before, after) => !!before.reassignment && !after.reassignment },
  { level: 'info', text: 'partitions have a new leader', matches: (before, after) => after.leader !== before.leader },
  { level: 'info', text: 'replicas have left the ISR', matches: (before, after) => after.isr.length < before.isr.length },
  { level: 'info', text: 'replicas have joined the ISR', matches: (before, after) => after.isr.length > before.isr.length },
];

/** One log line for each kind of change that a metadata entry has made to leaders and in-sync replicas. */
export function partitionChangeLines({ before, after, touched }: Delta) {
  const namesByKind = new Map<ChangeKind, string[]>(changeKinds.map((kind) => [kind, []]));
  for (const topicId of touched) {
    const topic = after.topics.get(topicId);
    before.topics.get(topicId)?.partitions.forEach((previous, partition) => {
      const next = topic?.partitions[partition];
      const kind =
        next === undefined || next === previous ? undefined : changeKinds.find(({ matches }) => matches(previous, next));
      if (kind !== undefined) namesByKind.get(kind)?.push(`${topic?.name}-${partition}`);
    });
  }
  return [...namesByKind]
    .filter(([, names]) => names.length > 0)
    .map(([{ level, text }, names]) => ({ level, text, fields: { count: names.length, partitions: names.slice(0, namesMax) } }));
}

function isUncleanElection(before: PartitionImage, after: PartitionImage): boolean {
  return after.uncleanEpoch > before.leaderEpoch && after.leader !== noNode;
}

function hasNoCandidate({ isr, elr, lastKnownElr }: PartitionImage): boolean {
  return isr.length + elr.length + lastKnownElr.length === 0;
}
