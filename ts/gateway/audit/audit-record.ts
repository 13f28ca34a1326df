// The JSON of the records in the audit topic. docs/operating/audit.md describes it for readers, so fields can only be added.

import type { AuditEvent, AuditStream, Requester } from '../../model/security/audit.js';

/** The fields that every record has. */
export interface AuditStamp {
  /** ISO 8601, by the clock of the node that saw the event. */
  readonly time: string;
  readonly node: number;
  /** A record that was written twice has the same ID both times. */
  readonly id: string;
}

/** Longer than any valid name. */
const textLengthMax = 512;
const detailsLengthMax = 8192;

export function streamOf(event: AuditEvent): AuditStream {
  // Any writer of a topic may schedule thousands of jobs a second.
  if (event.type === 'change' && event.change.endsWith('-jobs')) return 'jobs';
  // Changes have no rate limit, because they need a permission. Every user may issue tokens, so those count as logins instead.
  if (event.type === 'change') return event.change === 'issue-token' ? 'logins' : 'changes';
  return event.type === 'login' && event.failure === undefined ? 'logins' : 'rejections';
}

/** The client that caused the event. A failed login counts for its address alone, because it can claim any name. */
export function sourceOf(event: AuditEvent): string {
  // A Connect worker could forge its callers' addresses, so the worker's own address is used instead.
  const { via } = event.type === 'login' ? event : event.requester;
  const { host } = event.type === 'login' ? event : event.requester.principal;
  const address = via === undefined ? host : `via ${via.host}`;
  if (event.type !== 'login') return `${address} ${event.requester.principal.name}`;
  return event.failure === undefined ? `${address} ${event.principal}` : address;
}

export function auditRecord({ time, node, id }: AuditStamp, event: AuditEvent): string {
  return JSON.stringify({ time, node, id, type: event.type, ...fieldsOf(event) }, shortened);
}

export function droppedRecord(stamp: AuditStamp, count: number): string {
  return JSON.stringify({ ...stamp, type: 'dropped', count });
}

function fieldsOf(event: AuditEvent): object {
  if (event.type === 'login') {
    const { principal, subject, host, protocol, mechanism, via, failure } = event;
    return { principal, subject, host, protocol, mechanism, via, error: failure };
  }
  const requester = requesterFields(event.requester);
  if (event.type === 'denial') {
    const { operation, resourceType, resourceName } = event.action;
    return Object.assign(requester, { operation, resourceType, resourceName });
  }
  const { change, details, error } = event;
  const text = JSON.stringify(details, shortened);
  const kept = text.length > detailsLengthMax ? { truncated: text } : details;
  return Object.assign(requester, { change, details: kept, error });
}

function requesterFields({ principal: { name, subject, host, scope }, protocol, request, clientId, via }: Requester): object {
  return { principal: name, subject, host, isScoped: scope && true, protocol, request, clientId: clientId ?? undefined, via };
}

function shortened(_key: string, value: unknown): unknown {
  return typeof value === 'string' && value.length > textLengthMax ? `${value.slice(0, textLengthMax)}…` : value;
}
