// The type of an admin operation, and the builders for the schemas of its request and response. An *admin operation* is one route
// of the REST API, such as `POST /api/v1/topics`, together with its method in the SDK. The other files of this folder declare
// them, and import this one as `is`: `is.object({ name: is.string() })`.
//
// The node's HTTP server (the *gateway*) validates requests against these schemas, and `npm run generate` turns them into
// ../generated/api.ts. Clients import only that file, so they never load TypeBox.

import type { TProperties, TSchema } from 'typebox';
import * as Type from 'typebox';
import type { Action } from '../../security/actions.js';
import type { Signature } from '../route.js';

export type { JsonSchema } from '../route.js';

export type HttpMethod = 'GET' | 'POST' | 'PUT' | 'PATCH' | 'DELETE';

/**
 * test/e2e/security/web-matrix.test.ts checks every route's rule against a running node.
 * - A function returns the actions that the request needs. If one is denied, the handler never sees the request.
 * - `per-resource`: the handler checks each resource through `context.access`.
 * - `public`: served even to a client that would otherwise be told to log in.
 */
export type AccessRule = 'public' | 'per-resource' | ((path: Readonly<Record<string, string>>) => readonly Action[]);

/** A request is one object, with the parameters and the fields of the body. */
export interface AdminOperation {
  /** `{name}` matches one path segment. */
  readonly route: `${HttpMethod} /api/v1/${string}`;
  readonly summary: string;
  readonly access: AccessRule;
  /** The path and query parameters. A parameter that `route` does not name is in the query. */
  readonly parameters?: TProperties;
  /** Rejects unknown and repeated query parameters, which are otherwise ignored. */
  readonly isQueryStrict?: true;
  /** If this is absent, a body is ignored. */
  readonly body?: TSchema;
  /** Accepts an empty body in place of `{}`. */
  readonly isBodyOptional?: true;
  /** By default, an empty object. */
  readonly response?: TSchema;
  /** The HTTP status of a success, by default 200. A request with `validateOnly` always gets 200. */
  readonly status?: 201 | 202 | 204;
  /** What the operation's own error statuses mean. */
  readonly errors?: Readonly<Record<number, string>>;
  /** Whether a client may send the request again if the outcome is unknown. A GET always is repeatable. */
  readonly isRepeatable?: true;
  /** Whether a late copy of the request undoes nothing. A GET never does. The SDK gives all others a short deadline. */
  readonly mayArriveLate?: true;
  /** A producer quota counts the request. A consumer quota counts the response, or the scanned bytes if they are more. */
  readonly quota?: 'consumer_byte_rate' | 'producer_byte_rate';
  /** Exempts a small request from `quota`. The body has not been validated. */
  readonly isFree?: (body: Readonly<Record<string, unknown>>) => boolean;
  /** How long a client waits for a response, by default 10 seconds. */
  readonly timeoutMs?: number;
  /** Served, like a public route, also while the node serves no clients. It must change nothing and show no records. */
  readonly isStatus?: true;
  /**
   * Served on every listener. Other routes are administration (ts/gateway/authorization/administration.ts). `websocket` leaves
   * the REST route out. It marks what Streams and Connect need to manage their own topics, groups and transactions.
   */
  readonly isForApplications?: true | 'websocket';
  /**
   * By default, the SDK's method takes the request and returns the response. An `adapted` method converts them, and is written in
   * packages/client/src/admin/methods.ts.
   */
  readonly signature?: Signature | 'adapted';
  /** Paths of the optional fields that the SDK's result always has. They are `undefined` where the JSON omits them. */
  readonly undefinedFields?: readonly string[];
}

export type AdminOperations = Readonly<Record<string, AdminOperation>>;

const described = (description?: string) => (description === undefined ? {} : { description });

export const optional = Type.Optional;
export const string = (description?: string, options?: object) => Type.String({ ...described(description), ...options });
export const nonEmptyString = (description: string) => string(description, { minLength: 1 });
export const password = string(undefined, { format: 'password' });
export const boolean = (description?: string) => Type.Boolean(described(description));
export const number = (description?: string) => Type.Number(described(description));
export const integer = (description?: string) => Type.Integer(described(description));

/** An integer in a request. JSON numbers beyond 2^53 have lost precision. */
export const count = (description?: string, minimum = 0) =>
  Type.Integer({ ...described(description), minimum, maximum: Number.MAX_SAFE_INTEGER });

export const between = (minimum: number, maximum: number, description: string) => Type.Integer({ description, minimum, maximum });

export const integers = (...names: readonly string[]) => Object.fromEntries(names.map((name) => [name, integer()]));
export const optionalFields = (names: readonly string[], schema: TSchema) =>
  Object.fromEntries(names.map((name) => [name, optional(schema)]));

export const oneOf = (choices: readonly string[], description?: string) => Type.Enum([...choices], described(description));
export const union = (schemas: TSchema[], description?: string) => Type.Union(schemas, described(description));
export const nullable = (schema: { readonly type: string }) => Type.Unsafe({ ...schema, type: [schema.type, 'null'] });

export const array = (items: TSchema, description?: string, options?: object) =>
  Type.Array(items, { ...described(description), ...options });

/** In a request, other fields are rejected. A response may gain fields in a later release. */
export const object = (properties: TProperties, description?: string) =>
  Type.Object(properties, { ...described(description), additionalProperties: false });

/** An object whose values are alike. By default, it may have any names. */
export const map = (values: TSchema, description?: string, names?: readonly string[]) =>
  Type.Object({}, { ...described(description), additionalProperties: values, ...(names && { propertyNames: oneOf(names) }) });

/** An object that becomes an interface with this name. */
export const named = (title: string, properties: TProperties, description?: string) =>
  Type.Object(properties, { title, ...described(description), additionalProperties: false });

/**
 * A value that the handler checks, because other protocols share the rule or it has a more specific message. The gateway only
 * checks it against `checked`. The types and the OpenAPI document show `shown`.
 */
export const checkedByHandler = (shown: TSchema, checked: TSchema = Type.Unknown()) =>
  Type.Unsafe({ ...checked, toJSON: () => shown });

export const anyObject = map(Type.Unknown());
export const nodeIds = (description?: string) => array(integer(), description);
export const topicName = string('Name of the topic');
export const topicPartition = { topic: string(), partition: count() };
export const validateOnly = optional(boolean('Checks the request and changes nothing'));

export const failure = named('ErrorDetails', {
  name: string(),
  code: integer(),
  retry: oneOf(['never', 'later', 'reconnect', 'refresh']),
  message: string(),
});

export const partitionResults = named('PartitionResults', {
  results: array(named('PartitionResult', { ...topicPartition, error: optional(failure) }, 'It has no error if it succeeded')),
});

/** A number beyond 2^53 has lost precision in parsing, so it must be sent as a string. */
const exactNumber = Type.Number({ minimum: Number.MIN_SAFE_INTEGER, maximum: Number.MAX_SAFE_INTEGER });

export const configValues = nullable(map(union([string(), boolean(), exactNumber]), 'Configs, by their Kafka names'));

export const configChange = {
  set: optional(configValues),
  reset: optional(array(string(), 'Configs to reset to their defaults')),
  validateOnly,
};
