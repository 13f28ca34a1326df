// The names and records that workers share with the CLI and the console. This file also runs in a browser.

import type { GroupMemberStatus } from '@millrace/client';
import { connectTopicsOf } from '@millrace/protocol/admin/connect';

export const defaultGroup = 'millrace-connect';

/** A request in the control topic that is older than this is not executed, because its sender may have given up. */
export const requestLifetimeMs = 30_000;

export const topicsOf = connectTopicsOf;

/**
 * Whether the topic is an internal topic of the Connect workers, such as their config topic. Connectors may neither read nor
 * write these topics, because they can contain passwords in plain text, and because their records control the workers.
 */
export function isWorkerTopic(group: string, topic: string): boolean {
  return Object.values(topicsOf(group)).includes(topic);
}

/** The keys of the status topic. */
export const statusKeys = {
  plugins: 'plugins',
  connector: (name: string) => `connector/${name}`,
  task: (name: string, id: number) => `task/${name}/${id}`,
  topic: (name: string, topic: string) => `topic/${name}/${topic}`,
  /** Marks a partition for which a sink has committed an offset. The mark remains when that offset expires. */
  committed: (name: string, partition: string) => `committed/${name}/${partition}`,
  response: (requestId: string) => `response/${requestId}`,
};

export type TargetState = 'RUNNING' | 'PAUSED' | 'STOPPED';
/** Kafka Connect's states, with STARTING and STALLED. The most severe comes last. */
export const taskStates = ['UNASSIGNED', 'RUNNING', 'PAUSED', 'STARTING', 'RESTARTING', 'STALLED', 'FAILED'] as const;
export type TaskState = (typeof taskStates)[number];

export interface ApiRequest {
  readonly method: string;
  /** The path and the query. */
  readonly url: string;
  readonly body?: unknown;
}

/**
 * Returns the text that a request's ticket is issued for. On a secured cluster, each record in the control topic carries its
 * ticket in the header `ticket`. See ts/gateway/http/connect.ts.
 */
export function ticketedText(requestId: string, request: string): string {
  return `${requestId}\n${request}`;
}

export interface ApiResponse {
  readonly status: number;
  readonly body?: unknown;
}

export interface PluginSummary {
  readonly name: string;
  readonly type: 'source' | 'sink';
  readonly description: string;
  readonly settings: readonly {
    readonly name: string;
    readonly description: string;
    readonly isRequired: boolean;
    readonly isSecret: boolean;
    readonly default: string | null;
  }[];
}

export interface Author {
  readonly principal: string;
  readonly host: string;
  /** The time of the change, in ISO 8601. */
  readonly time: string;
}

/**
 * The principals that created a connector and last changed its settings. The latter is its owner. Both are absent without
 * security.
 */
export interface Authors {
  readonly createdBy?: Author;
  readonly changedBy?: Author;
}

/** A connector without its secrets. */
export interface ConnectorSummary extends Authors {
  readonly name: string;
  readonly type: 'source' | 'sink';
  readonly state: TargetState;
  readonly config: Readonly<Record<string, string>>;
  /** A random ID that changes whenever the tasks are replaced: with each new configuration, and when the connector is stopped. */
  readonly generation: string;
  readonly tasks: readonly TaskPlacement[];
  /** Says what remains in the external system if the connector is deleted without being purged. */
  readonly deletionWarning?: string | undefined;
}

export interface TaskPlacement {
  /** The task runs on the worker that owns this partition of the control topic. */
  readonly partition: number;
  /** How many times a user has asked for a restart. */
  readonly restartCount: number;
}

/** A task as the REST API shows it. The counts start at zero when the task moves, resumes or is restarted by a user. */
export interface TaskStatus {
  readonly id: number;
  readonly state: TaskState;
  readonly worker_id: string;
  readonly trace?: string | undefined;
  readonly activity?: string | undefined;
  readonly records: number;
  readonly dead_letters: number;
  readonly failures: number;
  readonly gauges: Readonly<Record<string, number>>;
}

/** A task's status as its worker publishes it. */
export interface TaskReport {
  readonly memberId: string | undefined;
  readonly generation: string;
  readonly restartCount: number;
  readonly status: TaskStatus;
}

/** The latest record of each key of the status topic. */
export interface StatusRecords {
  get(key: string): unknown;
  keys(): Iterable<string>;
}

/**
 * Returns the status of each task. A report counts only while the worker that wrote it owns the task, because a dead worker's
 * last report would otherwise say RUNNING forever.
 */
export function taskStatusesOf(
  connector: ConnectorSummary,
  records: StatusRecords,
  workers: readonly GroupMemberStatus[],
): readonly TaskStatus[] {
  if (connector.state === 'STOPPED') return [];
  return connector.tasks.map(({ partition, restartCount }, id) => {
    const report = records.get(statusKeys.task(connector.name, id)) as TaskReport | undefined;
    const owner = workers.find(({ assignment }) => assignment.some(({ partitions }) => partitions.includes(partition)));
    if (owner === undefined || report?.memberId !== owner.memberId || report.generation !== connector.generation)
      return { id, state: 'UNASSIGNED', worker_id: '', records: 0, dead_letters: 0, failures: 0, gauges: {} };
    return report.restartCount < restartCount ? { ...report.status, state: 'RESTARTING' } : report.status;
  });
}

/** Returns the keys that start with `prefix`, sorted and without that prefix. */
export function namesUnder(records: StatusRecords, prefix: string): readonly string[] {
  const keys = [...records.keys()].filter((key) => key.startsWith(prefix));
  return keys.map((key) => key.slice(prefix.length)).sort();
}

export function describeAuthor({ principal, host, time }: Author): string {
  return `${principal} from ${host} at ${time}`;
}

/** Sums a counter over a connector's tasks. */
export function totalOf({ tasks }: { readonly tasks: readonly TaskStatus[] }, count: 'records' | 'dead_letters'): number {
  return tasks.reduce((sum, task) => sum + task[count], 0);
}

/** What a task is doing, and its gauges. */
export function activityOf({ activity, gauges }: TaskStatus): string {
  const values = Object.entries(gauges).map(([name, value]) => `${name}=${value}`);
  return [...(activity ? [activity] : []), ...values].join(', ');
}
