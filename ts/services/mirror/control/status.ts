// A mirror's status. Positions and source ends are looked up for each request, so a lag of 0 is never an old report.

import type { Clock } from '@millrace/common/clock';
import { groupBy } from '@millrace/common/collections';
import type { MirroredPartition, MirrorProblem, MirrorStatus, MirrorSummary } from '@millrace/protocol/admin/mirror';
import { partitionKey } from '@millrace/protocol/ids';
import { localEnds } from '../local-logs.js';
import type { MirrorPorts } from '../ports.js';
import { sourceOffsets } from '../source/logs.js';
import { type CopiedPartition, type Definition, type MirrorStore, startOffsetOf } from '../store.js';
import { canContinue } from './recovery.js';

const lookUpTimeoutMs = 3_000;
const partitionsShownMax = 1_000;
const problemsMax = 100;
/** More partitions than this with the same problem are shown as one. */
const repeatsMax = 3;

export function summaryOf(store: MirrorStore, mirror: Definition): MirrorSummary {
  const { name, mode, state, source, sourceClusterId, topics } = mirror;
  const partitions = store.partitionsOf(mirror);
  const stoppedCount = state === 'promoted' ? 0 : partitions.filter((each) => store.partition(each).stop !== undefined).length;
  return {
    name,
    mode,
    state,
    bootstrap: source.bootstrap,
    sourceClusterId,
    topics,
    partitionsCount: partitions.length,
    stoppedCount,
  };
}

export async function statusOf(ports: MirrorPorts): Promise<MirrorStatus> {
  const { mirror, store } = ports;
  const summary = summaryOf(store, mirror);
  if (mirror.state === 'promoted') return { ...summary, partitions: [], problems: [] };
  const all = mirror.state === 'promoting' ? [] : await progressOf(ports, store.partitionsOf(mirror));
  const isLagKnown = all.length > 0 && all.every(({ lag }) => lag !== undefined);
  const lag = isLagKnown ? all.reduce((sum, each) => sum + (each.lag ?? 0), 0) : undefined;
  const partitions = all
    .sort((a, b) => Number(b.isStopped) - Number(a.isStopped) || (b.lag ?? 0) - (a.lag ?? 0))
    .slice(0, partitionsShownMax)
    .sort((a, b) => a.topic.localeCompare(b.topic) || a.partition - b.partition);
  return { ...summary, lag, partitions, problems: problemsOf(ports) };
}

async function progressOf(ports: MirrorPorts, partitions: readonly CopiedPartition[]): Promise<MirroredPartition[]> {
  const { clock, source, store } = ports;
  const topics = [...new Set(partitions.map(({ topic }) => topic))];
  const lookUpEnds = async () => sourceOffsets(source, await source.metadata(topics), partitions, 'end');
  const [positions, ends] = await Promise.all([ifInTime(clock, positionsOf(ports, partitions)), ifInTime(clock, lookUpEnds())]);
  return partitions.map((each, index) => {
    const [position, end] = [positions?.[index], ends?.get(partitionKey(each))];
    const sourceEnd = end?.ok ? end.value : undefined;
    const isStopped = store.partition(each).stop !== undefined;
    const lag = isStopped || position === undefined || sourceEnd === undefined ? undefined : Math.max(0, sourceEnd - position);
    return { topic: each.topic, partition: each.partition, position, sourceEnd, lag, isStopped };
  });
}

async function positionsOf({ client, mirror, positions, store }: MirrorPorts, partitions: readonly CopiedPartition[]) {
  if (partitions.length === 0) return [];
  if (mirror.mode === 'aggregate') {
    await positions.catchUp();
    return partitions.map((each) => positions.get(each, store.partition(each)).offset);
  }
  const ends = await localEnds(client.admin, store.copiesOf(mirror));
  return partitions.map((each) => {
    const end = ends.get(partitionKey(each));
    return end === undefined ? undefined : Math.max(end, startOffsetOf(each, store.partition(each)));
  });
}

/** Undefined if the lookup fails or is slow. The nodes that copy report the cause. */
function ifInTime<T>(clock: Clock, lookUp: Promise<T>): Promise<T | undefined> {
  return new Promise((resolve) => {
    const giveUp = () => resolve(undefined);
    lookUp.finally(clock.after(lookUpTimeoutMs, giveUp)).then(resolve, giveUp);
  });
}

function problemsOf({ cluster, mirror, store }: MirrorPorts): readonly MirrorProblem[] {
  const accept = `to go on regardless, run millrace mirror resume ${mirror.name} --accept-loss`;
  const recopy = 'to copy the topic anew, delete it here';
  const stored = store.partitionsOf(mirror).flatMap((each): MirrorProblem[] => {
    const { topic, partition } = each;
    const { stop, warning } = store.partition(each);
    if (stop !== undefined)
      return [{ kind: 'stopped', topic, partition, message: `${stop.message}; ${canContinue(mirror, stop) ? accept : recopy}` }];
    return warning === undefined ? [] : [{ kind: 'warning', topic, partition, message: `${warning}; ${recopy}; ${accept}` }];
  });
  const live = cluster.view.nodes.filter(({ state }) => state !== 'fenced');
  return condensed([...stored, ...live.flatMap(({ nodeId }) => store.report(mirror, nodeId).problems)]);
}

/** Merges the repetitions of a passing problem, such as an unreachable source, and keeps the first 100. */
export function condensed(problems: readonly MirrorProblem[]): readonly MirrorProblem[] {
  const merged = [...groupBy(problems, ({ message }) => message)].flatMap(([message, same]): readonly MirrorProblem[] => {
    const general = same.find(({ topic }) => topic === undefined);
    if (general !== undefined) return [general];
    const ofTopics = [...groupBy(same, ({ topic }) => topic)];
    return ofTopics.flatMap(([topic, ofTopic]) =>
      ofTopic.length > repeatsMax && ofTopic[0]?.kind === 'retrying' ? [{ kind: 'retrying', topic, message }] : ofTopic,
    );
  });
  return merged.slice(0, problemsMax);
}
