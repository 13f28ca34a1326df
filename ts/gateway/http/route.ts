import type { Operations } from '../operations/operations.js';
import type { HttpRequest, HttpResponse } from './message.js';
import type { RecordViews } from './ports.js';
import type { RestProducer } from './producer.js';

export type Method = 'GET' | 'POST' | 'PUT' | 'PATCH' | 'DELETE';

/** The dependencies passed to every route handler. */
export interface RouteContext {
  readonly operations: Operations;
  readonly producer: RestProducer;
  readonly records: RecordViews;
  readonly recordsMax: number;
  /** Maximum bytes of a batch built from a request, and of the records in one response. */
  readonly sizeMax: number;
  metrics(): string;
  /** Returns the next round-robin counter, which picks the partition for records with neither a partition nor a key. */
  rotation(): number;
}

export interface Parameter {
  readonly name: string;
  readonly in: 'path' | 'query';
  readonly description: string;
  readonly type: 'string' | 'integer';
}

/** One REST endpoint: its handler and its description in /openapi.json. */
export interface Route {
  readonly method: Method;
  /** `{name}` matches one path segment. */
  readonly path: string;
  readonly summary: string;
  readonly parameters?: readonly Parameter[];
  /** Request body schemas, by content type. */
  readonly body?: Readonly<Record<string, object>>;
  readonly replies: Readonly<Record<number, { readonly description: string; readonly type?: string; readonly schema?: object }>>;
  handle(
    context: RouteContext,
    request: HttpRequest,
    path: Readonly<Record<string, string>>,
  ): HttpResponse | Promise<HttpResponse>;
}

export const topicParameter: Parameter = { name: 'topic', in: 'path', description: 'Name of the topic', type: 'string' };
