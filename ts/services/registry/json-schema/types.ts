// A JSON Schema of any draft from 4 to 2020-12, reduced to what compatibility depends on.

export const typeNames = ['string', 'integer', 'number', 'boolean', 'null', 'array', 'object'] as const;
export type TypeName = (typeof typeNames)[number];

/** The keywords that hold a number, with the type that each constrains and its name in Confluent's rules. */
export const limitKeywords = {
  maxLength: { type: 'string', rule: 'MAX_LENGTH', bound: 'upper' },
  minLength: { type: 'string', rule: 'MIN_LENGTH', bound: 'lower' },
  maximum: { type: 'number', rule: 'MAXIMUM', bound: 'upper' },
  minimum: { type: 'number', rule: 'MINIMUM', bound: 'lower' },
  exclusiveMaximum: { type: 'number', rule: 'EXCLUSIVE_MAXIMUM', bound: 'upper' },
  exclusiveMinimum: { type: 'number', rule: 'EXCLUSIVE_MINIMUM', bound: 'lower' },
  multipleOf: { type: 'number', rule: 'MULTIPLE_OF', bound: 'divisor' },
  maxItems: { type: 'array', rule: 'MAX_ITEMS', bound: 'upper' },
  minItems: { type: 'array', rule: 'MIN_ITEMS', bound: 'lower' },
  maxProperties: { type: 'object', rule: 'MAX_PROPERTIES', bound: 'upper' },
  minProperties: { type: 'object', rule: 'MIN_PROPERTIES', bound: 'lower' },
} as const;
export type LimitKeyword = keyof typeof limitKeywords;

/** The keywords of one schema object, other than references and combinations. A list of types becomes one of these per type. */
export interface Constraints {
  readonly kind: 'constraints';
  readonly type: TypeName | undefined;
  /** The values of `enum` or `const`, as JSON. */
  readonly values: ReadonlySet<string> | undefined;
  readonly limits: ReadonlyMap<LimitKeyword, number>;
  readonly pattern: string | undefined;
  readonly not: Schema | undefined;
  readonly properties: ReadonlyMap<string, Schema>;
  readonly patternProperties: ReadonlyMap<string, Schema>;
  readonly additionalProperties: Schema;
  readonly required: ReadonlySet<string>;
  /** The properties that have a default. */
  readonly defaulted: ReadonlySet<string>;
  /** What the object must also match if it has a property. */
  readonly dependencies: ReadonlyMap<string, Schema>;
  readonly prefixItems: readonly Schema[];
  readonly items: Schema;
  readonly hasUniqueItems: boolean;
}

export interface Combination {
  readonly kind: 'allOf' | 'anyOf' | 'oneOf';
  readonly parts: readonly Schema[];
}

export interface Reference {
  readonly kind: 'reference';
  target: Schema;
}

/** `true` accepts every value, and `false` none. */
export type Schema = boolean | Constraints | Combination | Reference;

export const unconstrained: Constraints = {
  kind: 'constraints',
  type: undefined,
  values: undefined,
  limits: new Map(),
  pattern: undefined,
  not: undefined,
  properties: new Map(),
  patternProperties: new Map(),
  additionalProperties: true,
  required: new Set(),
  defaulted: new Set(),
  dependencies: new Map(),
  prefixItems: [],
  items: true,
  hasUniqueItems: false,
};

/** The parser has shortened every chain of references to one. */
export function resolved(schema: Schema): Exclude<Schema, Reference> {
  return typeof schema === 'object' && schema.kind === 'reference' ? resolved(schema.target) : schema;
}

/** Whether some values of the type pass the `type` keyword. */
export function admits({ type }: Constraints, other: TypeName): boolean {
  const isNumeric = (name: TypeName) => name === 'integer' || name === 'number';
  return type === undefined || type === other || (isNumeric(type) && isNumeric(other));
}
