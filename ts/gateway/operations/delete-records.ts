import { failed, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { isInternalTopic } from '@millrace/protocol/internal-topics';
import type { Offset } from '@millrace/protocol/offset';
import { effectiveConfig, listOf } from '@millrace/protocol/topic-config';
import type { Leaders } from '../leaders.js';
import type { Routing } from '../routing.js';

export interface DeleteRecords {
  readonly topic: string;
  readonly partition: number;
  /** Records below this offset are deleted. `undefined` means the current high watermark. */
  readonly before: Offset | undefined;
}

/** Advances the log start offset and returns the new one. `done` is called once, possibly before this returns. */
export function deleteRecords(
  routing: Routing,
  { topic, partition, before }: DeleteRecords,
  done: (result: Result<Offset, Failure>) => void,
): void {
  const found = routing.find(topic, partition);
  const rejection = found.ok ? checkDeletable(routing, topic) : found.error;
  if (!found.ok || rejection !== undefined) {
    done(failed(rejection ?? { error: 'unknown-topic' }));
    return;
  }
  const { calls, route } = found.value;
  calls.call<Offset>((port, callback) => port.raiseLogStart(route.handle, before, callback), done);
}

/** Like `deleteRecords`, for a partition that any node leads. */
export function deleteRecordsAtLeader(
  leaders: Leaders,
  { topic, partition, before }: DeleteRecords,
  done: (result: Result<Offset, Failure>) => void,
): void {
  leaders.withLeader<Offset>(
    { topic, partition },
    ({ calls, route }, onResult) => {
      const rejection = checkDeletable(leaders.routing, topic);
      if (rejection !== undefined) onResult(failed(rejection));
      else calls.call<Offset>((port, callback) => port.raiseLogStart(route.handle, before, callback), onResult);
    },
    done,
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
