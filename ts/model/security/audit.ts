// The events of the audit log: logins, denied requests and administrative changes. The code that authenticates or authorizes a
// request records them through `AuditLog`, and they are written to the topic `__audit_log`.

import type { Action } from '@millrace/protocol/security/actions';
import type { Principal } from '@millrace/protocol/security/principal';

/** The origin of a request. */
export interface Requester {
  readonly principal: Principal;
  readonly protocol: 'kafka' | 'websocket' | 'http';
  /** The Kafka API, WebSocket message or HTTP route, such as `CreateTopics`. Never a URL with its query. */
  readonly request: string;
  /** The name that the client chose for itself. It cannot be trusted. */
  readonly clientId?: string | null | undefined;
  /**
   * The Connect worker that acted for the principal. For a caller of the worker's REST API, the principal's host is the one that
   * the worker reported, and is not verified.
   */
  readonly via?: { readonly principal: string; readonly host: string } | undefined;
}

/** An attempt to log in. */
interface LoginEvent {
  readonly type: 'login';
  readonly protocol: Requester['protocol'];
  readonly mechanism: string;
  readonly host: string;
  /** The principal's name. After a failure it is the claimed name, if there was one. */
  readonly principal: string | undefined;
  /** The subject of the token, if it is genuine and has one. */
  readonly subject?: string | undefined;
  readonly via?: Requester['via'];
  /** Why the attempt failed. Absent if it succeeded. */
  readonly failure?: string | undefined;
}

interface DenialEvent {
  readonly type: 'denial';
  readonly requester: Requester;
  readonly action: Action;
}

/** An administrative change that was authorized and attempted. */
interface ChangeEvent {
  readonly type: 'change';
  readonly requester: Requester;
  /** Such as `create-topic` or `delete-acl`. */
  readonly change: string;
  /** What was changed, as plain JSON data. */
  readonly details: object;
  /** Absent if the change succeeded. After some errors, such as `timed-out`, it may have been applied. */
  readonly error?: string | undefined;
}

/** No field of an event may hold a secret. Its strings come from clients, so they can be long. */
export type AuditEvent = LoginEvent | DenialEvent | ChangeEvent;

/** Receives the security events of one data thread. */
export interface AuditLog {
  /** Must neither block nor throw. A client can cause thousands of denials per request, so it must bound its own work. */
  record(event: AuditEvent): void;
}

export const noAuditLog: AuditLog = { record: () => undefined };

/** The partitions of the audit topic, in order. Retention is per partition, so a flood of rejections erases no other events. */
export const auditStreams = ['changes', 'logins', 'rejections', 'jobs'] as const;
export type AuditStream = (typeof auditStreams)[number];
