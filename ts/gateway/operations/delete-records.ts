import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { isInternalTopic } from '@millrace/protocol/internal-topics';
import type { Offset } from '@millrace/protocol/offset';
import { effectiveConfig, listOf } from '@millrace/protocol/topic-config';
import type { Access } from '../authorization/access.js';
import type { Leaders } from '../partitions/leaders.js';
import type { RoutedPartition, Routing } from '../partitions/routing.js';
import type { Start } from '../partitions/start.js';
import { mapBoundedAsync } from '../requests/map-bounded.js';
import { type ListedOffsets, resolveOffsets } from './list-offsets.js';

export interface DeleteRecords {
  readonly topic: string;
  readonly partition: number;
  /** Records below this offset are deleted. `undefined` means the current high watermark. */
  readonly before: Offset | undefined;
}

type Done = (result: Result<Offset, Failure>) => void;

/** Advances the log start offset and returns the new one. `done` is called once, possibly before this returns. */
export function deleteRecords(routing: Routing, deletion: DeleteRecords, done: Done): void {
  const found = routing.find(deletion.topic, deletion.partition);
  if (found.ok) raiseLogStart(routing, found.value, deletion, done);
  else done(found);
}

/** Like `deleteRecords`, for a partition that any node leads. */
export function deleteRecordsAtLeader(leaders: Leaders, deletion: DeleteRecords, done: Done): void {
  leaders.withLeader(deletion, (routed, onResult) => raiseLogStart(leaders.routing, routed, deletion, onResult), done);
}

function raiseLogStart(routing: Routing, { calls, route }: RoutedPartition, { topic, before }: DeleteRecords, done: Done): void {
  const rejection = checkDeletable(routing, topic);
  if (rejection !== undefined) done(failed(rejection));
  else calls.call<Offset>((port, callback) => port.raiseLogStart(route.handle, before, callback), done);
}

interface Trim {
  readonly topic: string;
  /** The partitions to trim. An empty list means all. */
  readonly partitions: readonly number[];
  /** The first record to keep in each partition. */
  readonly before: Start;
  readonly validateOnly: boolean;
}

interface TrimmedPartition {
  readonly partition: number;
  readonly result: Result<{ readonly previousLogStart: Offset; readonly logStart: Offset }, Failure>;
}

/** Deletes the records before a position in several partitions of a topic. Each partition succeeds or fails by itself. */
export async function trimTopic(
  leaders: Leaders,
  access: Access,
  { topic, partitions, before, validateOnly }: Trim,
): Promise<Result<readonly TrimmedPartition[], Failure>> {
  const rejection = checkDeletable(leaders.routing, topic);
  if (rejection !== undefined) return failed(rejection);
  const lookUp = (at: Start) => resolveOffsets(leaders, { topic, partitions, at });
  const [starts, targets] = await Promise.all([lookUp({ at: 'beginning' }), lookUp(before)]);
  if (!starts.ok) return starts;
  if (!targets.ok) return targets;
  const startOf = new Map(starts.value.offsets.map(({ partition, result }) => [partition, result]));
  const trim = async ({ partition, result: target }: ListedOffsets['offsets'][number]): Promise<TrimmedPartition['result']> => {
    const start = startOf.get(partition) ?? failed<Failure>({ error: 'unknown-partition' });
    if (!start.ok) return start;
    if (!target.ok) return target;
    const previousLogStart = start.value.offset;
    if (validateOnly) return ok({ previousLogStart, logStart: target.value.offset });
    const deletion = { topic, partition, before: target.value.offset };
    const deleted = await new Promise<Result<Offset, Failure>>((resolve) => deleteRecordsAtLeader(leaders, deletion, resolve));
    access.recordChange('delete-records', deletion, deleted.ok ? undefined : deleted.error.error);
    return deleted.ok ? ok({ previousLogStart, logStart: deleted.value }) : deleted;
  };
  return ok(
    await mapBoundedAsync(targets.value.offsets, async (each) => ({ partition: each.partition, result: await trim(each) })),
  );
}

function checkDeletable(routing: Routing, topic: string): Failure | undefined {
  if (isInternalTopic(topic)) return { error: 'invalid-topic', message: `Cannot delete records of internal topic ${topic}.` };
  const { view } = routing;
  const policies = listOf(effectiveConfig(view.configsOf(topic) ?? {}, 'cleanup.policy', view.topicDefaults));
  if (policies.length === 0 || policies.includes('delete')) return undefined;
  return {
    error: 'policy-violation',
    message: `Cannot delete records of topic ${topic}, because its cleanup.policy is compact.`,
  };
}
