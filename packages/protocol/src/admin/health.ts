// The cluster's health verdict. ts/broker/health/conditions.ts has the conditions.

import { counted, durationText } from '@millrace/common/quantities';
import { nodeListText } from './cluster-status.js';
import type { ConsumerLag, HealthProblem } from './generated/api.js';

export type { ClusterHealth, ConsumerLag, HealthProblem, NodeLoad } from './generated/api.js';

/**
 * Least serious first. A notice is expected for now, such as a node that has just been stopped, and leaves the verdict healthy.
 */
export const severities = ['notice', 'warning', 'critical'] as const;

/** The verdict for each severity, and that of a node that is starting and cannot check the cluster yet. */
export const verdicts = ['healthy', 'degraded', 'unhealthy', 'unknown'] as const;

/** A problem is listed for each node if it has at most this many. */
const nodesListedMax = 3;

/** Merges a problem that many nodes have into one entry, so that the loss of a rack does not push all else off the screen. */
export function mergedProblems(problems: readonly HealthProblem[]): readonly HealthProblem[] {
  const keyOf = (problem: HealthProblem) =>
    problem.nodeId === undefined || problem.group !== undefined ? problem : `${problem.alert} ${problem.severity}`;
  const groups = Map.groupBy(problems, keyOf);
  return problems.flatMap((problem) => {
    const alike = groups.get(keyOf(problem)) ?? [];
    const others = [...new Set(alike.flatMap(({ nodeId = 0 }) => (nodeId === problem.nodeId ? [] : nodeId)))];
    if (others.length < nodesListedMax) return problem;
    if (problem !== alike[0]) return [];
    const details = [problemText(problem), `likewise ${nodeListText(others)}`].filter(Boolean).join('; ');
    return { ...problem, nodeId: undefined, details, sinceMs: Math.min(...alike.map(({ sinceMs }) => sinceMs)) };
  });
}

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
