// The types and helpers that the handlers of the admin API share. An *admin operation* is declared once in packages/protocol,
// with its access rule and schemas. Its one handler serves it over both REST (routes.ts) and WebSocket.

import { failed, ok, type Result } from '@millrace/common/result';
import type { AdminCalls, AdminRequest, AdminResponse, PartitionResults } from '@millrace/protocol/admin/generated/api';
import type { ReassignmentResult } from '@millrace/protocol/admin/reassignment';
import type { Failure } from '@millrace/protocol/errors';
import type { ClientTransport } from '../../../model/config/listeners.js';
import type { ConfigChange } from '../../../model/config/topic-changes.js';
import type { Access } from '../../authorization/access.js';
import { errorJson } from '../responses.js';
import type { RouteContext } from '../route.js';

export interface AdminContext extends RouteContext {
  readonly transport: ClientTransport;
  /** The request's Host header. Empty on a WebSocket. */
  readonly host: string;
  /** Whether the connection has closed, so that no response can be sent. */
  readonly isAbandoned: (() => boolean) | undefined;
  /** Counts bytes of the log against the operation's `quota`. */
  chargeScanned(size: number): void;
}

type Outcome<T> = Result<T, Failure>;

/** The value of an operation that declares no response is ignored. Bytes are a response that is already encoded as JSON. */
type ResponseValue<Name extends keyof AdminCalls> =
  undefined extends AdminResponse<Name> ? unknown : AdminResponse<Name> | Uint8Array;

/** A handler gets a request that has passed its operation's access rule and schemas. */
export type AdminHandlers = {
  readonly [Name in keyof AdminCalls]: (
    request: AdminRequest<Name>,
    context: AdminContext,
  ) => Outcome<ResponseValue<Name>> | Promise<Outcome<ResponseValue<Name>>>;
};

export const invalid = (message: string) => failed<Failure>({ error: 'invalid-request', message });

/** Converts the value of a successful result. */
export async function mapped<T, U>(outcome: Outcome<T> | Promise<Outcome<T>>, convert: (value: T) => U): Promise<Outcome<U>> {
  const result = await outcome;
  return result.ok ? ok(convert(result.value)) : result;
}

/** Records an attempted change in the audit log, and returns its result. */
export async function audited<T>(access: Access, change: string, details: object, outcome: Outcome<T> | Promise<Outcome<T>>) {
  const result = await outcome;
  access.recordChange(change, details, result.ok ? undefined : result.error.error);
  return result;
}

export function partitionResults(results: readonly ReassignmentResult[]): PartitionResults {
  return {
    results: results.map(({ topic, partition, failure }) => ({ topic, partition, error: failure && errorJson(failure) })),
  };
}

export function toConfigChange({ set, reset = [] }: Pick<AdminRequest<'alterTopic'>, 'set' | 'reset'>): ConfigChange {
  return { set: Object.fromEntries(Object.entries(set ?? {}).map(([name, value]) => [name, String(value)])), reset };
}
