// Lets a Kafka Connect worker act for its *callers*, the people and tools that manage its connectors, without holding their
// credentials or reading the ACLs:
//
// 1. A record does not say who wrote it. The CLI and the console therefore get a *ticket* for each request that they write to
// the control topic, from which the workers read their requests. A ticket names its principal, is valid only for that request,
// and cannot be used to log in.
// 2. The worker exchanges a ticket, or the Authorization header of a REST request, for a *voucher*: a signed proof of the caller.
// 3. With the voucher, the worker asks what that principal may do at present, and reports changes to the audit log.
//
// A voucher does not expire, because a connector stores its owner's voucher for as long as it runs. It is valid only for one
// worker group and one worker principal. Any user may run workers on topics of its own, so workers are not trusted: a worker can
// ask only about principals that have called it, and every audit event that it reports names the worker.

import { createHmac, hash, timingSafeEqual } from 'node:crypto';
import { isObject } from '@millrace/common/json';
import { failed, ok, type Result } from '@millrace/common/result';
import {
  type CallerRejection,
  type ConnectCaller,
  type ConnectStep,
  checkedNamesMax,
  connectorChanges,
  connectTopicsOf,
  ownerActions,
  ticketLifetimeMs,
  toManageConnectors,
} from '@millrace/protocol/admin/connect';
import type { Failure } from '@millrace/protocol/errors';
import { type Action, actions } from '@millrace/protocol/security/actions';
import { canonicalHost, networkOf } from '@millrace/protocol/security/host';
import type { Principal } from '@millrace/protocol/security/principal';
import { findUser, secretNames } from '../../model/security/users.js';
import { Access } from '../authorization/access.js';
import type { Caller } from '../authorization/caller.js';
import { type AdminHandlers, mapped } from './admin/handler.js';
import { callerWithHeader } from './authentication.js';
import { checkedBody, isFlag, isListOf, isText, optional } from './body.js';
import type { HttpRequest, HttpResponse } from './message.js';
import { badRequest, errorJson, failure, json } from './responses.js';
import { arrayOf, objectOf, type Route, type RouteContext, string } from './route.js';

/** The signed contents of a ticket or a voucher. */
interface Claims {
  readonly principal: Principal;
  readonly user?: { readonly name: string; readonly id: string } | undefined;
  readonly expiresAtMs?: number;
}

/**
 * A worker could forge its callers' addresses, so failed logins through it are not counted against those. Each worker principal
 * has this many failure counters instead, and the caller's address selects one. Password guesses are then still limited, and
 * cannot lock out a client that connects to the node directly.
 */
const relayOriginCount = 16;

/** One request to a Connect route, for one worker group. */
class ConnectCall {
  readonly context: RouteContext;
  readonly group: string;

  constructor(context: RouteContext, group: string) {
    this.context = context;
    this.group = group;
  }

  /** The principal that sent the request. It is a worker, except in a request for a ticket. */
  get sender(): Principal {
    return this.context.caller.principal;
  }

  get hasKeys(): boolean {
    return Object.values(this.#keys).every((key) => key !== undefined);
  }

  /** A secret that only this worker's principal can get. */
  workerKey(): string {
    return this.#sign('voucher', ['key', this.sender.name]);
  }

  /** Signs the claims. For a ticket, `subject` is the digest of the request. For a voucher, it is the worker's principal. */
  seal(kind: 'ticket' | 'voucher', subject: string, claims: Claims): string {
    const payload = Buffer.from(JSON.stringify(claims)).toString('base64url');
    return `${payload}.${this.#sign(kind, [kind, subject, payload])}`;
  }

  open(kind: 'ticket' | 'voucher', subject: string, sealed: string): Result<Claims, Failure> {
    const invalid = (message: string) => failed<Failure>({ error: 'authentication-failed', message });
    const [payload = '', signature = ''] = sealed.split('.', 2);
    const given = Buffer.from(signature);
    const expected = Buffer.from(this.#sign(kind, [kind, subject, payload]));
    if (given.length !== expected.length || !timingSafeEqual(given, expected)) return invalid(`the ${kind} is not valid`);
    const claims: Claims = JSON.parse(Buffer.from(payload, 'base64url').toString());
    const { clock, routing } = this.context.operations;
    if ((claims.expiresAtMs ?? Number.POSITIVE_INFINITY) < clock.wallMs()) return invalid(`the ${kind} has expired`);
    const { user, principal } = claims;
    if (user === undefined) return ok(claims);
    if (kind === 'voucher') return this.firstIdOf(user.name) === user.id ? ok(claims) : invalid(`${principal.name} was deleted`);
    return findUser(routing.view.security.tables, user.name)?.id === user.id ? ok(claims) : invalid('the login has ended');
  }

  /**
   * Returns the user ID that a voucher carries. It stays the same when the password changes, but not when the user is deleted and
   * created again.
   */
  firstIdOf(name: string): string | undefined {
    const user = findUser(this.context.operations.routing.view.security.tables, name);
    return user?.firstId ?? user?.id;
  }

  /** The authorizer and the audit log, for what the worker does in a caller's name. */
  accessOf({ principal }: Claims): Access {
    return new Access(this.context.operations, { principal, protocol: 'http', request: 'Connect', via: this.via });
  }

  get via(): { readonly principal: string; readonly host: string } {
    return { principal: this.sender.name, host: this.sender.host };
  }

  /**
   * Tickets are signed with the token key. Vouchers have a key of their own, so that revoking all tokens does not stop every
   * connector.
   */
  get #keys() {
    const { secrets } = this.context.operations.routing.view.security.tables;
    return { ticket: secrets.get(secretNames.tokenKey), voucher: secrets.get(secretNames.voucherKey) };
  }

  #sign(kind: 'ticket' | 'voucher', parts: readonly string[]): string {
    const key = Buffer.from(this.#keys[kind] as string, 'base64');
    return createHmac('sha256', key)
      .update(JSON.stringify([this.group, ...parts]))
      .digest('base64url');
  }
}

function claimsOf({ principal: { expiresAtMs: _, ...principal }, login }: Caller): Claims {
  return { principal, user: login?.user && { name: login.user.name, id: login.user.id } };
}

function rejected(cause: Failure): HttpResponse {
  const body: CallerRejection = { rejection: { status: failure(cause).status, message: errorJson(cause).message } };
  return json(200, body);
}

const named = (action: Action): Action => ({ ...action, isNamedByClient: true });
const toRunWorker = (group: string) => named(actions.addPartitions(connectTopicsOf(group).control));

/** Creates the signing keys if the cluster has none yet. */
async function beginCall(context: RouteContext, group: string): Promise<Result<ConnectCall, Failure>> {
  if (!context.access.isEnforced) return failed({ error: 'security-disabled' });
  const call = new ConnectCall(context, group);
  const created = call.hasKeys ? undefined : await context.operations.commands.createTokenKey(false);
  if (created?.ok === false) return created;
  if (call.hasKeys) return ok(call);
  return failed({ error: 'timed-out', message: 'the key for Connect has not reached this node yet' });
}

function connectRoute(
  step: ConnectStep,
  summary: string,
  fields: Readonly<Record<string, object>>,
  handle: (call: ConnectCall, request: HttpRequest) => HttpResponse | Promise<HttpResponse>,
): Route {
  return {
    method: 'POST',
    isForApplications: true,
    path: `/api/v1/connect/{group}/${step}`,
    summary,
    access: ({ group = '' }) => [toRunWorker(group)],
    parameters: [{ name: 'group', in: 'path', description: 'The group of the Connect workers', type: 'string' }],
    body: { 'application/json': objectOf(fields) },
    replies: { 200: { description: "The result, or a rejection of the worker's caller", schema: { type: 'object' } } },
    handle: async (context, request, { group = '' }) => {
      const call = await beginCall(context, group);
      return call.ok ? handle(call.value, request) : failure(call.error);
    },
  };
}

export const issueConnectTicket: AdminHandlers['issueConnectTicket'] = ({ group, request }, context) =>
  mapped(beginCall(context, group), (call) => {
    const claims = { ...claimsOf(context.caller), expiresAtMs: context.operations.clock.wallMs() + ticketLifetimeMs };
    return { ticket: call.seal('ticket', hash('sha256', request), claims) };
  });

async function identifyByHeader(call: ConnectCall, authorization: string, address: string): Promise<Result<Claims, Failure>> {
  const host = canonicalHost(address);
  if (host === undefined) return failed({ error: 'invalid-request', message: 'host must be an IP address' });
  const index = Buffer.from(networkOf(host)).reduce((sum, byte) => sum + byte, 0) % relayOriginCount;
  const relay = { via: call.via, origin: `${hash('sha256', call.sender.name)}/${index}` };
  const client = { protocol: 'http', host, isPerRequest: true, relay } as const;
  const caller = await callerWithHeader(call.context.operations, client, authorization);
  return caller.ok ? ok(claimsOf({ ...caller.value, principal: { ...caller.value.principal, host } })) : caller;
}

async function logIn(call: ConnectCall, request: HttpRequest): Promise<HttpResponse> {
  const text = optional(isText);
  const body = checkedBody(request, { authorization: text, host: text, ticket: text, digest: text, isReadOnly: isFlag });
  if (!body.ok) return badRequest(body.error);
  const { authorization = '', host = '', ticket, digest = '', isReadOnly } = body.value;
  const claims = ticket === undefined ? await identifyByHeader(call, authorization, host) : call.open('ticket', digest, ticket);
  if (!claims.ok) return rejected(claims.error);
  const { principal, user } = claims.value;
  const access = call.accessOf(claims.value);
  const denial = access.check(
    isReadOnly ? named(actions.consume(connectTopicsOf(call.group).status)) : toManageConnectors(call.group),
  );
  if (denial !== undefined) return rejected(denial);
  const caller: ConnectCaller = {
    principal: principal.name,
    host: principal.host,
    isAdministrator: access.allows(actions.alterCluster),
    voucher: isReadOnly
      ? ''
      : call.seal('voucher', call.sender.name, { principal, user: user && { ...user, id: call.firstIdOf(user.name) ?? '' } }),
  };
  return json(200, caller);
}

const isOneOf =
  <Name extends string>(names: readonly Name[]) =>
  (value: unknown): value is Name =>
    names.includes(value as Name);

function check(call: ConnectCall, request: HttpRequest): HttpResponse {
  const questions = isListOf({ action: isOneOf(ownerActions), name: isText });
  const body = checkedBody(request, { voucher: isText, questions, isFilter: isFlag });
  if (!body.ok) return badRequest(body.error);
  if (body.value.questions.length > checkedNamesMax) return badRequest(`at most ${checkedNamesMax} questions are allowed`);
  const claims = call.open('voucher', call.sender.name, body.value.voucher);
  if (!claims.ok) return rejected(claims.error);
  const access = call.accessOf(claims.value);
  const isAllowed = (action: Action) => (body.value.isFilter ? access.allows(action) : access.check(action) === undefined);
  return json(200, { allowed: body.value.questions.map(({ action, name }) => isAllowed(actions[action](name))) });
}

function recordChange(call: ConnectCall, request: HttpRequest): HttpResponse {
  const body = checkedBody(request, {
    voucher: isText,
    change: isOneOf(connectorChanges),
    details: isFlat,
    error: optional(isText),
  });
  if (!body.ok) return badRequest(body.error);
  const { voucher, change, details, error } = body.value;
  const claims = call.open('voucher', call.sender.name, voucher);
  if (!claims.ok) return rejected(claims.error);
  call.accessOf(claims.value).recordChange(change, { ...details, group: call.group }, error);
  return json(200, {});
}

/** Whether the value is an object with at most 8 fields, each a string or a list of strings. */
function isFlat(value: unknown): value is object {
  const isSmall = (each: unknown) =>
    isText(each) || (Array.isArray(each) && each.length <= checkedNamesMax && each.every(isText));
  return isObject(value) && Object.keys(value).length <= 8 && Object.values(value).every(isSmall);
}

const boolean = { type: 'boolean' };

export const connectRoutes: readonly Route[] = [
  connectRoute('key', 'For workers: get the key that signs their connectors', {}, (call) => json(200, { key: call.workerKey() })),
  connectRoute(
    'logins',
    "For workers: exchange a caller's ticket or credentials for a voucher",
    { authorization: string, host: string, ticket: string, digest: string, isReadOnly: boolean },
    logIn,
  ),
  connectRoute(
    'checks',
    "For workers: ask what a voucher's principal may do",
    { voucher: string, questions: arrayOf(objectOf({ action: { enum: ownerActions }, name: string })), isFilter: boolean },
    check,
  ),
  connectRoute(
    'changes',
    "For workers: audit a change by a voucher's principal",
    { voucher: string, change: { enum: connectorChanges }, details: { type: 'object' }, error: string },
    recordChange,
  ),
];
