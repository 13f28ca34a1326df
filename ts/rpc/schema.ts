// Schemas for the JSON that nodes send each other, built and validated with TypeBox. Each schema carries its TypeScript type.
//
// These functions differ from TypeBox's own in three ways. The types that they derive are readonly. `typed` checks a schema
// against a type that is declared elsewhere. Objects always accept unknown fields, because a later release may add some.

import { bufferOf } from '@millrace/common/bytes';
import { tryParseJson } from '@millrace/common/json';
import type { Result } from '@millrace/common/result';
import { errors, type Failure } from '@millrace/protocol/errors';
import { isTopicId, type TopicId } from '@millrace/protocol/ids';
import type { Offset } from '@millrace/protocol/offset';
import * as Type from 'typebox';
import { Compile, type Validator } from 'typebox/schema';

export type Schema<T> = Type.TUnsafe<T>;
export type TypeOf<S> = S extends Schema<infer T> ? T : never;

interface IsOptional {
  readonly '~optional': true;
}

/** A schema for every field of `T`. It must be optional if and only if the field is. */
type Fields<T> = { readonly [K in keyof T]-?: Schema<T[K]> & (undefined extends T[K] ? IsOptional : unknown) };

type ObjectType<F> = { readonly [K in keyof F as F[K] extends IsOptional ? never : K]: TypeOf<F[K]> } & {
  readonly [K in keyof F as F[K] extends IsOptional ? K : never]?: TypeOf<F[K]>;
};

/** The schemas of a call's request and response. */
export interface CallSchemas<Request, Response> {
  readonly request: Schema<Request>;
  readonly response: Schema<Response>;
}

/** The schemas of calls whose types are declared elsewhere, by name. */
export type CallTable<Calls extends Record<keyof Calls, { readonly request: unknown; readonly response: unknown }>> = {
  readonly [Name in keyof Calls]: CallSchemas<Calls[Name]['request'], Calls[Name]['response']>;
};

const withType = <T>(schema: Type.TSchema) => schema as Schema<T>;

/** An object whose type is derived from its fields. */
export const object = <F extends Readonly<Record<string, Schema<unknown>>>>(fields: F) =>
  withType<ObjectType<F>>(Type.Object(fields));

/** An object of the type `T`. It does not compile if a field is missing. Inside another schema, `T` is inferred. */
export const typed = <T>(fields: Fields<NoInfer<T>>) => withType<T>(Type.Object(fields as Type.TProperties));

export const optional = <T>(schema: Schema<T>) => Type.Optional(schema as Type.TSchema) as Schema<T | undefined> & IsOptional;
export const array = <T>(item: Schema<T>, maxItems?: number) =>
  withType<readonly T[]>(Type.Array(item, maxItems === undefined ? {} : { maxItems }));
export const pair = <T>(item: Schema<T>) => withType<readonly [T, T]>(Type.Array(item, { minItems: 2, maxItems: 2 }));
/** `Type.Record` would not check the values of keys that contain a line break. */
export const record = <T>(value: Schema<T>) =>
  withType<Readonly<Record<string, T>>>(Type.Object({}, { additionalProperties: value }));
export const union = <S extends readonly Schema<unknown>[]>(...schemas: S) =>
  withType<TypeOf<S[number]>>(Type.Union([...schemas]));
export const oneOf = <const T extends string | number | boolean | null>(...values: readonly T[]) => withType<T>({ enum: values });
/** Adds a condition, which runs only on values that match the schema. */
export const refine = <T>(schema: Schema<T>, isValid: (value: T) => boolean) =>
  withType<T>(Type.Refine(schema as Type.TSchema, isValid));

/** An integer between two inclusive bounds. */
export const between = (minimum: number, maximum: number) => withType<number>(Type.Integer({ minimum, maximum }));
export const integer = between(Number.MIN_SAFE_INTEGER, Number.MAX_SAFE_INTEGER);
/** An integer that is not negative. */
export const count = between(0, Number.MAX_SAFE_INTEGER);
export const offset = withType<Offset>(count);
export const number = withType<number>(Type.Number());
export const boolean = withType<boolean>(Type.Boolean());
export const text = withType<string>(Type.String());
/** The schema of a request or response that has no value. */
export const nothing = optional(withType<undefined>(Type.Undefined()));
export const anything = optional(withType<unknown>(Type.Unknown()));
export const jsonObject = withType<Readonly<Record<string, unknown>>>(Type.Object({}));
export const topicId = withType<TopicId>(refine(text, isTopicId));
export const partitionName = { topicId, partition: count };
/** One of the keys of `table`. */
export const keyIn = <T extends object>(table: T) => withType<keyof T>(refine(text, (key) => Object.hasOwn(table, key)));

// These three stand for any declared type, but check less than it says. The receiver validates the value, or only passes it on.
export const unchecked = anything as Schema<never> & IsOptional;
export const anyObject = withType<never>(jsonObject);
export const anyText = withType<never>(text);

export const failure = typed<Failure>({
  error: keyIn(errors),
  message: optional(text),
  retry: optional(oneOf('never', 'later', 'reconnect', 'refresh')),
  recordIndex: optional(count),
  furtherRecords: unchecked,
  leaderEpoch: optional(count),
  expectedSequence: unchecked,
});

export const result = <T, E>(value: Schema<T>, error: Schema<E>) =>
  withType<Result<T, E>>(
    union(
      object({ ok: oneOf(true), value }),
      refine(object({ ok: anything, error }), ({ ok }) => !ok),
    ),
  );

const validators = new WeakMap<Type.TSchema, Validator>();

/** Compiles the schema when it is first used, which keeps that work out of the node's start. */
export function matches<T>(schema: Schema<T>, value: unknown): value is T {
  const validator = validators.getOrInsertComputed(schema, () => Compile(schema as Type.TSchema));
  return validator.Check(value);
}

/** Returns `undefined` if the bytes are not JSON that matches the schema. */
export function parseJson<T>(schema: Schema<T>, bytes: Uint8Array): T | undefined {
  const value = tryParseJson(bufferOf(bytes).toString());
  return value !== undefined && matches(schema, value) ? value : undefined;
}
