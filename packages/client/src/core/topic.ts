// The types and helpers for the two ways in which an application names a topic in SDK calls: a string, or a *declaration*.
//
// A declaration is what `defineTopic` (declaration.ts) returns. It has the topic's name, the settings to create it with, and
// optionally a schema for its values, from which the types here infer what a call takes and returns. `reply` is the schema of the
// replies, if the topic carries requests. The *kind* is a preset of configs: `events`, `jobs`, or `state`. A *state topic* is
// compacted, and holds the latest value of each key.
//
// A declaration is a plain object, and is not registered anywhere, so it works even if an application bundles two copies of the
// SDK. Most of the SDK's internals know only names. Before they see an argument such as `{ topic: orders }`, `withNames` turns it
// into `{ topic: 'orders' }`. For a reader, `resolveTopics` (declaration.ts) also adds the declaration's deserializers.

import type { TopicKind } from '@millrace/protocol/topic-kinds';
import type { Deserializer, Serializer } from './serde.js';

/** The part of the Standard Schema interface that the SDK uses. zod, Valibot and ArkType implement it. */
export interface StandardSchema<Input = unknown, Output = Input> {
  readonly '~standard': {
    readonly validate: (value: unknown) => SchemaResult<Output> | Promise<SchemaResult<Output>>;
    readonly types?: { readonly input: Input; readonly output: Output } | undefined;
  };
}

type SchemaResult<Output> = { readonly value: Output; readonly issues?: undefined } | { readonly issues: readonly SchemaIssue[] };

export interface SchemaIssue {
  readonly message: string;
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
}

/** How a topic is created. */
export interface TopicSettings {
  /** A preset that `configs` overrides. A declaration's default is `events`. Otherwise the cluster's defaults apply. */
  readonly kind?: TopicKind | undefined;
  /** Number of partitions. Defaults to the node's `num.partitions`. */
  readonly partitions?: number;
  /** Number of replicas of each partition. Defaults to the cluster's setting, which is 3 on three or more nodes. */
  readonly replicationFactor?: number;
  /** Topic configs under their Kafka names, plus Millrace's `durability`. */
  readonly configs?: Readonly<Record<string, string>>;
}

/** Writers pass an `Input`, and readers get a `Value`. The two differ if the schema has defaults or transforms. */
export interface DeclaredTopic<Value = unknown, Input = Value, Reply = unknown, ReplyInput = Reply> extends TopicSettings {
  readonly isDeclaredTopic: true;
  readonly name: string;
  readonly kind: TopicKind;
  readonly schema?: StandardSchema | undefined;
  readonly reply?: StandardSchema | undefined;
  readonly valueSerializer?: Serializer<never> | undefined;
  readonly valueDeserializer?: Deserializer<unknown> | undefined;
  /** Exists only for the type checker. */
  readonly types?: { readonly value: Value; readonly input: Input; readonly reply: Reply; readonly replyInput: ReplyInput };
}

/** A topic's name or its declaration. */
export type Topic<Value = unknown, Input = unknown> = string | DeclaredTopic<Value, Input>;

/** One of a declaration's types, or `OfName` if the topic is only a name. */
export type TypeOf<T, Part extends 'value' | 'input' | 'reply' | 'replyInput', OfName> = T extends DeclaredTopic
  ? NonNullable<T['types']>[Part]
  : OfName;

/** The key of a record that is read from `T`. Every record of a state topic has one. */
export type KeyOf<T, OfName> = T extends DeclaredTopic ? (T['kind'] extends 'state' ? string : string | null) : OfName;

/** The value of a record that is read from `T`. A state topic's log also has tombstones. */
export type ValueOf<T, OfName> = TypeOf<T, 'value', OfName> | (T extends { readonly kind: 'state' } ? null : never);

export function isDeclared(topic: unknown): topic is DeclaredTopic {
  return (topic as DeclaredTopic | null | undefined)?.isDeclaredTopic === true;
}

/**
 * Replaces the declarations in an argument with their names. Everything else stays as it is, for the caller's checks to describe.
 * `Named` is the argument's type without declarations.
 */
export function withNames<Named = string>(value: unknown, depth = 4): Named {
  if (isDeclared(value)) return value.name as Named;
  if (depth === 0 || typeof value !== 'object' || value === null || ArrayBuffer.isView(value)) return value as Named;
  let copy: object | undefined;
  for (const [field, each] of Object.entries(value)) {
    const named = withNames<unknown>(each, depth - 1);
    if (Object.is(named, each)) continue;
    copy ??= Array.isArray(value) ? [...value] : { ...value };
    Reflect.set(copy, field, named);
  }
  return (copy ?? value) as Named;
}
