// What a leader does with a call from another node, whether that has come on a proxy connection or on a replication link.

import { failed, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { Appended } from '../../model/ports.js';
import type { Produce } from '../operations/produce.js';
import type { LeaderWaits } from '../partitions/leader-waits.js';
import type { RoutedPartition, Routing } from '../partitions/routing.js';
import type { AppendFields, Target } from './protocol.js';

export interface LeaderPorts {
  readonly routing: Routing;
  /** Calls for a leader epoch that this node has not reached yet. */
  readonly waits: LeaderWaits;
}

/** How long a call waits for this node to learn that it leads the partition, and to open it. */
export const roleWaitMs = 2000;
/** The other gateway applies its client's timeout. This one only ends a write that is stuck. */
const appendTimeoutMs = 60_000;

const notLeader: Failure = { error: 'not-leader', message: 'the leader of the partition has changed' };
const notLeaderYet: Failure = { error: 'leader-not-available', message: 'the leader has not opened the partition yet' };
export const stopping: Failure = { error: 'leader-not-available', message: 'the leader is shutting down' };

type Found = Result<RoutedPartition, Failure>;

/**
 * Calls `start` once this node knows as much about the target as the caller. The calls of one connection for one partition start
 * in order. `batch` need only be valid during this call.
 */
export function whenLeading(
  { routing, waits }: LeaderPorts,
  connection: string,
  target: Target,
  batch: Uint8Array,
  start: (found: Found, batch: Uint8Array) => void,
): void {
  const key = `${connection}/${target.topicId}/${target.partition}`;
  const tryStart = (bytes: Uint8Array) => {
    const found = findTarget(routing, target);
    if (found !== undefined) start(found, bytes);
    return found !== undefined;
  };
  if (!waits.has(key) && tryStart(batch)) return;
  const copy = batch.slice();
  const limit = { waitMs: roleWaitMs, size: copy.length, onExpired: () => start(failed(notLeaderYet), copy) };
  waits.add(key, { resume: () => tryStart(copy), limit });
}

/** Returns `undefined` if the other gateway knows of a change that this node has yet to apply. */
function findTarget(routing: Routing, { topicId, partition, leaderEpoch }: Target): Found | undefined {
  const topic = routing.view.topicById(topicId);
  const route = topic?.partitions[partition];
  if (topic === undefined || route === undefined || route.leaderEpoch < leaderEpoch) return undefined;
  if (route.leaderEpoch !== leaderEpoch || route.leader !== routing.view.nodeId) return failed(notLeader);
  return route.handle < 0 && route.offlineReason === undefined ? undefined : routing.findInTopic(topic, partition);
}

export function appendForwarded(
  produce: Produce,
  { topic, route }: RoutedPartition,
  { transaction, condition }: AppendFields,
  batch: Uint8Array,
  done: (result: Result<Appended, Failure>) => void,
): void {
  const entries = [{ topic: topic.name, partition: route.partition, batch }];
  const request = { acks: 'all', timeoutMs: appendTimeoutMs, minDurability: undefined, createsTopics: false, entries } as const;
  const terms = condition?.kind === 'import' ? { asImport: { expectedEnd: condition.offset } } : { keyCondition: condition };
  // The other node has already rejected its clients' writes to internal topics. Only acks=none gives a result without a value.
  produce.start({ ...request, isFromNode: true, transaction, ...terms }, ([result]) => done(result as Result<Appended, Failure>));
}

/** `shutting-down` would tell the client to leave the other gateway, which is not the one that is stopping. */
export function forOtherNode(failure: Failure): Failure {
  return failure.error === 'shutting-down' ? stopping : failure;
}
