// What the SDK knows about an admin operation. Unlike ./operations, this needs no TypeBox.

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

/** The SDK checks the arguments of such a method before it sends them. */
export interface Signature {
  /** The fields that are positional arguments. Any others follow in one object. */
  readonly arguments?: readonly string[];
  /** The field of the response that the method returns, or null to return nothing. By default, the whole response. */
  readonly result?: string | null;
}

export interface AdminRoute extends Signature {
  readonly method: string;
  readonly path: string;
  readonly query?: readonly string[];
  readonly hasBody?: true;
  readonly isRepeatable?: true;
  readonly needsDeadline?: true;
  readonly timeoutMs?: number;
  readonly undefinedFields?: readonly string[];
  /** The schema of the request, if the operation declares a `Signature`. */
  readonly checks?: JsonSchema;
}
