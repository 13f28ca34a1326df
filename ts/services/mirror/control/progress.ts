// Finds out how far each partition of a mirror is copied. A mirror copies topics from another Kafka cluster, the *source*, to
// local topics, the *copies*. A partition's *position* is the next source offset to copy. With a position of 80 and a source that
// ends at 100, its lag is 20. coordinator.ts calls this every few seconds, and status.ts for each status request.
//
// The result has *findings*: reasons why clients cannot safely move to this cluster yet, such as lag or an open transaction.
//
// The list of partitions comes from the source, so it includes those that the mirror has yet to discover or create, which are
// *pending*. Offsets are looked up at the leaders on both sides, so no figure is an old report.

import { hash } from 'node:crypto';
import { failed, ok, type Result } from '@millrace/common/result';
import type { MirroredPartition } from '@millrace/protocol/admin/mirror';
import { partitionKey, type TopicPartition } from '@millrace/protocol/ids';
import type { SourceMetadata } from '../../../kafka-client/cluster.js';
import { messageOf } from '../errors.js';
import { localEnds } from '../local-logs.js';
import type { MirrorPorts } from '../ports.js';
import { storedTopicsAt } from '../source/admin.js';
import { sourceOffsets } from '../source/logs.js';
import { type CopiedPartition, type SourceActivity, startOffsetOf } from '../store.js';
import { type Comparison, type Finding, idleMsMin, type Progress } from './cut-over.js';
import { selectedTopics, topicSelector } from './selection.js';

/** Applies the caller's time limit to a lookup. */
type TimeLimit = <T>(lookUp: Promise<T>) => Promise<T>;
type LookedUp<T> = Result<T, string>;

export const lookedUp = <T>(lookUp: Promise<T>): Promise<LookedUp<T>> => lookUp.then(ok, (error) => failed(messageOf(error)));

/**
 * Returns the source's partitions that the mirror should copy but has no copy of, and the topics whose partitions are unknown.
 */
export function findPending({ mirror, store }: MirrorPorts, metadata: SourceMetadata) {
  const pending: TopicPartition[] = [];
  const unlisted: Finding[] = [];
  const selected = selectedTopics(mirror, metadata);
  if (!selected.ok) unlisted.push({ reason: 'unknown', message: selected.error });
  for (const [topic, { partitionsCount, error }] of selected.ok ? selected.value : []) {
    const copy = store.copy(mirror.sourceClusterId, topic);
    const copiedCount = copy?.mirrorId === mirror.id ? copy.startOffsets.length : 0;
    for (let partition = copiedCount; partition < partitionsCount; partition++) pending.push({ topic, partition });
    if (error !== undefined) unlisted.push({ reason: 'unknown', topic, message: error });
  }
  return { pending, unlisted };
}

/**
 * Finds the selected topics that the source's ACLs hide from the mirror. Its metadata leaves them out without an error. The check
 * needs `describe` on the cluster. Without that permission, ListGroups also omits groups without an error, which is a finding.
 */
export async function findHiddenTopics(
  { mirror, source }: MirrorPorts,
  { brokers, topics }: SourceMetadata,
): Promise<Comparison> {
  const isSelected = topicSelector(mirror);
  const unlisted = new Set<string>();
  for (const broker of brokers) {
    const stored = await storedTopicsAt(source.connection(broker));
    if (stored === undefined) {
      const remedy = 'allow it describe on the cluster';
      const message = `the source may hide groups from the mirror's login; to list them all, ${remedy}`;
      const note = `topics that the source hides from the mirror's login are not counted; to detect them, ${remedy}`;
      return { findings: [{ reason: 'group-offsets', message }], notes: [note] };
    }
    for (const topic of stored) if (!topics.has(topic) && isSelected(topic)) unlisted.add(topic);
  }
  if (unlisted.size === 0) return { findings: [] };
  // A topic that is being deleted is still on disk, but is unknown when it is requested by name.
  const named = await source.metadata([...unlisted]);
  return {
    findings: [...named.topics].map(([topic, { error = 'it has no copy here yet' }]) => ({
      reason: 'partitions',
      topic,
      message: error,
    })),
  };
}

export async function lookUpProgress(
  ports: MirrorPorts,
  metadata: LookedUp<SourceMetadata>,
  within: TimeLimit = (lookUp) => lookUp,
): Promise<Progress> {
  const { mirror, source, store } = ports;
  const copied = store.partitionsOf(mirror);
  const { pending, unlisted } = metadata.ok
    ? findPending(ports, metadata.value)
    : { pending: [], unlisted: [{ reason: 'unknown', message: `cannot list the source's topics: ${metadata.error}` } as const] };
  const all = [...copied, ...pending];
  const atSource = async (boundary: 'end' | 'stable') =>
    metadata.ok ? lookedUp(within(sourceOffsets(source, metadata.value, all, boundary))) : metadata;
  // The three lookups happen at different times, and offsets only grow, so their order matters. The position is read before the
  // source's end, so it can exceed that end only if the source was truncated. The end is read before the last stable offset, so
  // that can be lower only if a transaction is open.
  const positions = await lookedUp(within(positionsOf(ports, copied)));
  const ends = await atSource('end');
  const stables = ends.ok ? await atSource('stable') : ends;

  const findings: Finding[] = [...unlisted];
  const partitions = all.map((each, index): MirroredPartition => {
    const { topic, partition } = each;
    const add = (reason: Finding['reason'], message: string) => findings.push({ reason, topic, partition, message });
    const end = offsetIn(ends, each);
    const stable = offsetIn(stables, each);
    const sourceEnd = end.ok && stable.ok ? Math.max(end.value, stable.value) : undefined;
    if (end.ok && stable.ok && stable.value < end.value) add('transactions', `a transaction is open at offset ${stable.value}`);
    const target = copied[index];
    if (target === undefined) {
      add('partitions', 'it has no copy here yet');
      return { topic, partition, sourceEnd, isStopped: false, isPending: true };
    }
    const state = store.partition(target);
    const stored = positions.ok ? positions.value[index] : undefined;
    const position = stored === undefined ? undefined : Math.max(stored, startOffsetOf(target, state));
    const known = { topic, partition, position, sourceEnd, isStopped: state.stop !== undefined, isPending: false };
    // Neither case needs a finding here. A partition that has stopped with an error is reported by `problemsOf` (status.ts), and
    // a source that does not respond already has one finding in `unlisted`.
    if (known.isStopped || !metadata.ok) return known;
    if (sourceEnd === undefined) add('unknown', end.ok ? (stable.ok ? '' : stable.error) : end.error);
    else if (position === undefined) add('unknown', 'its leader here did not respond');
    else if (position > sourceEnd || isRecreated(target, metadata.value)) add('unknown', 'the source no longer matches the copy');
    else {
      if (stored !== sourceEnd) add('lag', `the copy ends at offset ${stored}, and the source at ${sourceEnd}`);
      return { ...known, lag: sourceEnd - position };
    }
    return known;
  });
  // A mistyped pattern must not pass for a finished migration.
  if (all.length === 0 && unlisted.length === 0) findings.push({ reason: 'partitions', message: 'the mirror has no topics' });
  const isComplete = (field: 'lag' | 'sourceEnd') =>
    all.length > 0 && unlisted.length === 0 && partitions.every((each) => each[field] !== undefined);
  return {
    partitions,
    pendingCount: unlisted.length === 0 ? pending.length : undefined,
    lag: isComplete('lag') ? partitions.reduce((sum, { lag = 0 }) => sum + lag, 0) : undefined,
    endsDigest: isComplete('sourceEnd') ? digestOfEnds(partitions) : undefined,
    findings,
  };
}

export function isRecreated({ copy }: CopiedPartition, { topics }: SourceMetadata): boolean {
  return copy.sourceTopicId !== undefined && topics.get(copy.topic)?.topicId !== copy.sourceTopicId;
}

function offsetIn(offsets: LookedUp<ReadonlyMap<string, LookedUp<number>>>, partition: TopicPartition): LookedUp<number> {
  return offsets.ok ? (offsets.value.get(partitionKey(partition)) ?? failed('the source did not report its end')) : offsets;
}

/**
 * Returns each partition's position. A link keeps the source's offsets, so that is the local log end. An aggregate gives the
 * records new offsets, and stores its positions in a topic.
 */
async function positionsOf({ client, mirror, positions, store }: MirrorPorts, partitions: readonly CopiedPartition[]) {
  if (partitions.length === 0) return [];
  if (mirror.mode === 'aggregate') {
    await positions.catchUp();
    return partitions.map((each) => positions.get(each, store.partition(each)).offset);
  }
  const ends = await localEnds(client.admin, store.copiesOf(mirror));
  return partitions.map((each) => ends.get(partitionKey(each)));
}

function digestOfEnds(partitions: readonly MirroredPartition[]): string {
  const ends = partitions.map((each) => `${partitionKey(each)} ${each.sourceEnd}`);
  return hash('sha256', ends.sort().join('\n'), 'base64url');
}

const writtenTopicsMax = 10;

/** Detects from the coordinator's successive lookups which topics of the source are receiving records. */
export class ActivityWatch {
  /** For each topic, a hash of its ends, when that was first seen, and whether it replaced another. */
  #topics = new Map<string, { readonly digest: string; readonly sinceMs: number; readonly hasChanged: boolean }>();

  /** The lookup of `progress` began at `startMs` and ended at `endMs`. */
  update({ partitions, endsDigest }: Progress, startMs: number, endMs: number): SourceActivity {
    if (endsDigest === undefined) return { writtenTopics: [] };
    const previous = this.#topics;
    this.#topics = new Map();
    for (const [topic, ofTopic] of Map.groupBy(partitions, (each) => each.topic)) {
      const digest = digestOfEnds(ofTopic);
      const seen = previous.get(topic);
      this.#topics.set(topic, seen?.digest === digest ? seen : { digest, sinceMs: endMs, hasChanged: seen !== undefined });
    }
    const recent = [...this.#topics].filter(([, { sinceMs }]) => startMs - sinceMs < idleMsMin);
    const writtenTopics = recent.flatMap(([topic, { hasChanged }]) => (hasChanged ? [topic] : []));
    return {
      idleEndsDigest: recent.length === 0 ? endsDigest : undefined,
      writtenTopics: writtenTopics.slice(0, writtenTopicsMax),
    };
  }
}
