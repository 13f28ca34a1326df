// The events of the history. Every node derives them from the metadata entries that it applies, so the survivors know when a node
// failed. An event has the same ID on all nodes, by which their lists are merged.

import { type HistoryEvent, historyEventKinds } from '@millrace/protocol/admin/history';
import type { Image, NodeImage, PartitionImage } from '../../cluster/metadata/image.js';
import type { Delta } from '../../cluster/metadata/reducer.js';
import { noNode } from '../../model/cluster.js';
import { allNodes } from '../../model/config/node-configs.js';
import { array, boolean, count, oneOf, optional, text, typed } from '../../rpc/schema.js';

export interface RecordedEvent extends HistoryEvent {
  readonly id: string;
}

export const eventSchema = typed<RecordedEvent>({
  id: text,
  timeMs: count,
  kind: oneOf(...historyEventKinds),
  nodeId: optional(count),
  topic: optional(text),
  groupId: optional(text),
  isNew: optional(boolean),
  hasCrashed: optional(boolean),
  movedCount: optional(count),
  offlineCount: optional(count),
  names: optional(array(text)),
  namesCount: optional(count),
});

type Change = Omit<HistoryEvent, 'timeMs'>;
type Configs = Readonly<Record<string, unknown>>;

const namesMax = 10;
const groupIdSizeMax = 255;
/** Leader changes that follow each other within this time are one event, because an election or a rebalance has many entries. */
const burstGapMs = 30_000;

/** The events of the metadata entry at `index`. However many partitions it changes, a node's failure is one event. */
export function eventsOf(delta: Delta, index: number, timeMs: number): readonly RecordedEvent[] {
  return [...withLeaderChanges(delta, nodeChanges(delta)), ...configChanges(delta)].map((change, at) => {
    const started = change.kind === 'node-started' ? delta.after.nodes.get(change.nodeId ?? noNode) : undefined;
    return { id: started?.runId ?? `${index}.${at}.${change.kind}`, timeMs, ...change };
  });
}

/**
 * The event for this node's own start. Only this node knows whether its previous run crashed. `before` is undefined if its
 * registration arrived in a snapshot, which does not show whether the node is new.
 */
export function ownStart(node: NodeImage, before: Image | undefined, hasStoppedCleanly: boolean, timeMs: number): RecordedEvent {
  const { runId: id, nodeId, startCount } = node;
  const isNew = before !== undefined && (before.nodes.get(nodeId)?.brokerEpoch ?? 0) === 0;
  return {
    id,
    timeMs,
    kind: 'node-started',
    nodeId,
    ...(isNew ? { isNew } : { hasCrashed: startCount > 1 && !hasStoppedCleanly }),
  };
}

function nodeChanges({ before, after }: Delta): readonly Change[] {
  if (before.nodes === after.nodes) return [];
  const changes: Change[] = [];
  for (const { nodeId, brokerEpoch, state } of after.nodes.values()) {
    const previous = before.nodes.get(nodeId);
    if (previous?.brokerEpoch !== brokerEpoch) changes.push({ kind: 'node-started', nodeId, ...(!previous && { isNew: true }) });
    else if (previous.state === 'active' && state !== 'active')
      changes.push({ kind: state === 'fenced' ? 'failover' : 'node-stopped', nodeId });
    else if (previous.state === 'fenced' && state === 'active') changes.push({ kind: 'node-returned', nodeId });
  }
  for (const nodeId of before.nodes.keys()) if (!after.nodes.has(nodeId)) changes.push({ kind: 'node-removed', nodeId });
  return changes;
}

/** Counts each change of a leader in the event of the node that caused it, or else in an event of its own. */
function withLeaderChanges({ before, after, touched }: Delta, ofNodes: readonly Change[]): readonly Change[] {
  const changes = new Map<number | undefined, Change>(ofNodes.map((change) => [change.nodeId, change]));
  const causeOf = ({ leader }: PartitionImage, next: PartitionImage): Change =>
    changes.get(leader) ??
    (leader === noNode ? changes.get(next.leader) : undefined) ??
    (next.failed.includes(leader) ? { kind: 'replicas-failed', nodeId: leader } : undefined) ??
    changes.get(undefined) ?? { kind: 'leaders-moved' };
  for (const topicId of touched) {
    const partitions = after.topics.get(topicId)?.partitions ?? [];
    before.topics.get(topicId)?.partitions.forEach((previous, partition) => {
      const next = partitions[partition];
      if (next === undefined || next.leader === previous.leader) return;
      const [cause, key] = [causeOf(previous, next), next.leader === noNode ? 'offlineCount' : 'movedCount'] as const;
      changes.set(cause.nodeId, { ...cause, [key]: (cause[key] ?? 0) + 1 });
    });
  }
  return [...changes.values()];
}

/** These events name the configs but never their values, so the history holds no secrets. */
function configChanges({ before, after, touched }: Delta): readonly Change[] {
  const changes: Change[] = [];
  const compare = (change: Change, from: Configs = {}, to: Configs = {}) => {
    const names = from === to ? [] : Object.keys({ ...from, ...to }).filter((name) => from[name] !== to[name]);
    if (names.length > 0) changes.push({ ...change, names: names.sort().slice(0, namesMax), namesCount: names.length });
  };
  const keysOf = <Key>(from: ReadonlyMap<Key, unknown>, to: ReadonlyMap<Key, unknown>) =>
    from === to ? [] : [...new Set([...from.keys(), ...to.keys()])].filter((key) => from.get(key) !== to.get(key));
  for (const topicId of touched) {
    const from = before.topics.get(topicId);
    const to = after.topics.get(topicId);
    if (from && to) compare({ kind: 'topic-configured', topic: to.name }, from.configs, to.configs);
  }
  for (const groupId of keysOf(before.groupConfigs, after.groupConfigs)) {
    const subject = Buffer.byteLength(JSON.stringify(groupId)) <= groupIdSizeMax && { groupId };
    compare({ kind: 'group-configured', ...subject }, before.groupConfigs.get(groupId), after.groupConfigs.get(groupId));
  }
  for (const nodeId of keysOf(before.nodeConfigs, after.nodeConfigs).filter((id) => id === allNodes || after.nodes.has(id))) {
    const subject = nodeId !== allNodes && { nodeId };
    compare({ kind: 'settings-changed', ...subject }, before.nodeConfigs.get(nodeId), after.nodeConfigs.get(nodeId));
  }
  compare({ kind: 'settings-changed' }, before.dynamicSettings, after.dynamicSettings);
  compare({ kind: 'settings-changed' }, before.staticSettings, after.staticSettings);
  if (before.security.acls !== after.security.acls) changes.push({ kind: 'acls-changed' });
  if (before.security.quotas !== after.security.quotas) changes.push({ kind: 'quotas-changed' });
  return changes;
}

/**
 * Merges the nodes' events, oldest first. An event gets the median of the times at which nodes saw it, because a node that was
 * cut off sees it late.
 */
export function mergeEvents(recorded: readonly RecordedEvent[]): readonly HistoryEvent[] {
  const distinct = [...Map.groupBy(recorded, ({ id }) => id).values()].map((copies): HistoryEvent => {
    const { id: _, ...event } = Object.assign({}, ...copies) as RecordedEvent;
    const times = copies.map(({ timeMs }) => timeMs).sort((a, b) => a - b);
    return { ...event, timeMs: times[(times.length - 1) >> 1] ?? 0 };
  });
  const merged: HistoryEvent[] = [];
  let previousMs = 0;
  for (const event of distinct.sort((a, b) => a.timeMs - b.timeMs)) {
    const last = merged.at(-1);
    const isBurst = event.kind === 'leaders-moved' || event.kind === 'replicas-failed';
    if (isBurst && last?.kind === event.kind && last.nodeId === event.nodeId && event.timeMs - previousMs < burstGapMs) {
      const sum = (key: 'movedCount' | 'offlineCount') => (last[key] ?? 0) + (event[key] ?? 0);
      merged[merged.length - 1] = { ...last, movedCount: sum('movedCount'), offlineCount: sum('offlineCount') };
    } else merged.push(event);
    previousMs = event.timeMs;
  }
  return merged;
}
