// The cluster's health verdict. ts/broker/health/conditions.ts has the conditions.

import { counted, durationText } from '@millrace/common/quantities';
import type { ConsumerLag, HealthProblem } from './generated/api.js';

export type { ClusterHealth, ConsumerLag, HealthProblem, NodeLoad } from './generated/api.js';

/**
 * Least serious first. A notice is expected for now, such as a node that has just been stopped, and leaves the verdict healthy.
 */
export const severities = ['notice', 'warning', 'critical'] as const;

/** The verdict for each severity, and that of a node that is starting and cannot check the cluster yet. */
export const verdicts = ['healthy', 'degraded', 'unhealthy', 'unknown'] as const;

/** What follows a problem's summary in the CLI and the console. */
export function problemText({ summary, details, nodeId, group }: HealthProblem): string {
  const needsNode =
    nodeId !== undefined && group === undefined && !`${summary} ${details} `.toLowerCase().includes(`node ${nodeId} `);
  return [details, needsNode && `on node ${nodeId}`].filter(Boolean).join(', ');
}

/** What follows a consumer's group in the CLI, the console and the alert. */
export function consumerText(consumer: ConsumerLag, nowMs: number): string {
  const { topic, hasMembers, lagRecords, lagMs, partition, offset, committedAtMs, limitMs, lostRecords } = consumer;
  return [
    `${counted(lagRecords, 'record')} and ${durationText(lagMs)} behind on ${topic}`,
    limitMs !== undefined && `limit ${durationText(limitMs)}`,
    consumer.hasNoCommit
      ? `no commit in partition ${partition} since it ended at ${offset}`
      : `at offset ${offset} of partition ${partition}`,
    committedAtMs !== undefined && `last commit there ${durationText(Math.max(0, nowMs - committedAtMs))} ago`,
    lostRecords !== undefined && `${counted(lostRecords, 'uncommitted record')} deleted`,
    !hasMembers && 'no members',
  ]
    .filter(Boolean)
    .join(', ');
}
