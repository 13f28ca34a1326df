// The description of one admin REST route, from which the SDK builds a method: its HTTP method and path, how the method's
// arguments map to the request, and whether it may be retried. The routes are generated from the declarations in ./operations,
// whose schema.ts explains the fields. These types are separate so that clients need not load TypeBox.

/** The parts of JSON Schema that the functions of ./operations/schema.ts produce. */
export interface JsonSchema {
  readonly type?: string | readonly string[];
  readonly title?: string;
  readonly description?: string;
  readonly format?: string;
  readonly enum?: readonly string[];
  readonly anyOf?: readonly JsonSchema[];
  readonly properties?: Readonly<Record<string, JsonSchema>>;
  readonly required?: readonly string[];
  readonly additionalProperties?: JsonSchema | false;
  readonly propertyNames?: JsonSchema;
  readonly items?: JsonSchema;
  readonly minItems?: number;
  readonly minLength?: number;
  readonly maxLength?: number;
  readonly minimum?: number;
  readonly maximum?: number;
  readonly pattern?: string;
}

/**
 * The arguments and the result of an SDK method. If an operation has a signature, the SDK checks the arguments before it sends
 * them.
 */
export interface Signature {
  /** The fields that are positional arguments. Any others follow in one object. */
  readonly arguments?: readonly string[];
  /** The field of the response that the method returns, or null to return nothing. By default, the whole response. */
  readonly result?: string | null;
}

/** Where a REST request has an operation's fields. It is apart from `AdminRoute`, so that a page with only a WebSocket omits it. */
export interface RestRoute {
  readonly method: string;
  readonly path: string;
  readonly query?: readonly string[];
  readonly hasBody?: true;
}

export interface AdminRoute extends Signature {
  readonly isRead?: true;
  /** The names of the request's fields, if it has neither a body nor `checks`. */
  readonly fields?: readonly string[];
  readonly isRepeatable?: true;
  readonly needsDeadline?: true;
  readonly timeoutMs?: number;
  readonly undefinedFields?: readonly string[];
  /** The schema of the request, if the operation declares a `Signature`. */
  readonly checks?: JsonSchema;
}
