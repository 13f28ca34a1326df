import type { AdminOperation, HttpMethod } from '@millrace/protocol/admin/operations/schema';
import type { Failure } from '@millrace/protocol/errors';
import type { Access } from '../authorization/access.js';
import type { Caller } from '../authorization/caller.js';
import type { Operations } from '../operations/operations.js';
import type { ByteQuota } from '../quotas/client-meter.js';
import type { RequestQueue } from '../requests/queue.js';
import type { Tables } from '../tables/tables.js';
import type { HttpRequest, HttpResponse } from './message.js';
import type { RecordViews } from './ports.js';
import type { RestProducer } from './producer.js';

// JSON Schema fragments for /openapi.json, for the routes that are not admin operations.

export const string = { type: 'string' };
export const integer = { type: 'integer' };
export const arrayOf = (items: object) => ({ type: 'array', items });
export const objectOf = (properties: Readonly<Record<string, object>>) => ({ type: 'object', properties });
export const integers = (...names: readonly string[]) => Object.fromEntries(names.map((name) => [name, integer]));

/** The dependencies that all requests share. */
export interface RoutePorts {
  readonly operations: Operations;
  readonly producer: RestProducer;
  readonly records: RecordViews;
  readonly tables: Tables;
  readonly recordsMax: number;
  /** Maximum bytes of a batch built from a request, and of the records in one response. */
  readonly sizeMax: number;
  metrics(): string;
  /** Returns the next round-robin counter, which picks the partition for records with neither a partition nor a key. */
  rotation(): number;
}

/** What a route handler gets for one request. */
export interface RouteContext extends RoutePorts {
  readonly caller: Caller;
  readonly access: Access;
  /** The request's queue. Work after an `await` is charged to the client, and can pause, only if it runs in this queue. */
  readonly requests: RequestQueue;
  /** Why the client was not identified. Only a public route is called then, with an anonymous `caller`. */
  readonly rejection: Failure | undefined;
}

export interface Parameter {
  readonly name: string;
  readonly in: 'path' | 'query' | 'header';
  readonly description: string;
  readonly type: 'string' | 'integer' | 'boolean';
  /** A parameter in the path always is. */
  readonly isRequired?: boolean | undefined;
  readonly isRepeatable?: true;
}

/** One REST endpoint: its handler and its description in /openapi.json. */
export interface Route extends Pick<AdminOperation, 'summary' | 'access' | 'isStatus' | 'isForApplications' | 'isFree'> {
  readonly method: HttpMethod;
  /** `{name}` matches one path segment. */
  readonly path: string;
  /** The quota that the request's body, or else the response's, counts against. */
  readonly quota?: ByteQuota;
  readonly parameters?: readonly Parameter[];
  /** Request body schemas, by content type. */
  readonly body?: Readonly<Record<string, object>> | undefined;
  readonly replies: Readonly<Record<number, { readonly description: string; readonly type?: string; readonly schema?: object }>>;
  /** Describes the errors, if they do not have the usual shape. */
  readonly errorReply?: Route['replies'][number];
  handle(
    context: RouteContext,
    request: HttpRequest,
    path: Readonly<Record<string, string>>,
  ): HttpResponse | Promise<HttpResponse>;
}

export const topicParameter: Parameter = { name: 'topic', in: 'path', description: 'Name of the topic', type: 'string' };

export function queryParameter(name: string, description: string, type: Parameter['type'] = 'string'): Parameter {
  return { name, in: 'query', description, type };
}
