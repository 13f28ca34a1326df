// What Connect workers and their clients exchange with a secured node. ts/gateway/http/connect.ts explains the steps.
//
// A *worker* is a process that runs connectors. A *caller* is a client that asks a worker for a change, over REST or by writing
// to the workers' control topic. A record does not say who wrote it, so such a request carries a *ticket*, the node's proof of
// its sender. A connector's *owner* is the caller whose permissions it runs with.

import { type Action, actions } from '../security/actions.js';

/** The routes that only workers call. */
export type ConnectStep = 'key' | 'logins' | 'checks' | 'changes';

export function connectPath(group: string, step: ConnectStep): string {
  return `/api/v1/connect/${encodeURIComponent(group)}/${step}`;
}

export function connectTopicsOf(group: string) {
  return { configs: `${group}-configs`, offsets: `${group}-offsets`, status: `${group}-status`, control: `${group}-control` };
}

export function toManageConnectors(group: string): Action {
  return { ...actions.produce(connectTopicsOf(group).control), isNamedByClient: true };
}

export const ticketLifetimeMs = 45_000;

/** The actions that a worker may ask a node to authorize for a connector's owner. Each is a key of `actions`. */
export const ownerActions = ['consume', 'produce', 'createTopic', 'readSubject', 'registerSchema'] as const;
export type OwnerAction = (typeof ownerActions)[number];

/** The most topics and subjects in one check. */
export const checkedNamesMax = 1_000;

export const connectorChanges = [
  'create-connector',
  'alter-connector',
  'delete-connector',
  'pause-connector',
  'resume-connector',
  'stop-connector',
  'restart-connector',
  'alter-connector-offsets',
  'reset-connector-offsets',
  'reset-connector-topics',
  'validate-connector',
] as const;
export type ConnectorChange = (typeof connectorChanges)[number];

/** A worker's caller, as the node has identified it. */
export interface ConnectCaller {
  readonly principal: string;
  readonly host: string;
  /** Whether it has `alter` on the cluster. */
  readonly isAdministrator: boolean;
  /**
   * A signed proof of the caller's identity, which the worker presents in later ACL checks and audit events. It is valid only
   * for the worker's own principal.
   */
  readonly voucher: string;
}

/** The node has accepted the worker, but not its caller. */
export interface CallerRejection {
  readonly rejection: { readonly status: number; readonly message: string };
}
