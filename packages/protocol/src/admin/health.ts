// The cluster's health verdict. ts/broker/health/conditions.ts has the conditions.

import type { HealthProblem } from './generated/api.js';

export type { ClusterHealth, HealthProblem, NodeLoad } from './generated/api.js';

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
