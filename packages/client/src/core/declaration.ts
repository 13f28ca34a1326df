// Implements `defineTopic`, and the serialization and validation of a declared topic's values.
//
// A *declaration* is the object that `defineTopic` returns: a topic's name, the settings to create it with, and optionally a
// schema, such as one from zod. The application passes it to any SDK call in place of the name. Writers then call
// `serializeDeclared`, and readers get their deserializers from `resolveTopics` or `withDeserializers`. The topic's *kind* is a
// preset of configs: `events`, `jobs`, or `state`, which is compacted and keeps the latest value of each key.
//
// A schema may *transform* a value, so its output can differ from its input. The topic stores the input, and each reader gets the
// output. Say the schema multiplies a price by 100. A writer sends 5, the topic stores 5, and readers get 500. Writing that 500
// back would make them read 50,000, so `client.update` (state/update.ts) detects such schemas with `isTransformedAgain`.
//
// A writer validates the very JSON that readers will parse, so it cannot store a value that the same schema would reject on
// reading.

import { topicKinds } from '@millrace/protocol/topic-kinds';
import { aCount, aFunction, aString, checkArgument, checkOptions, isPlainObject, objectOf, oneOf, rule } from './arguments.js';
import { invalidArgument } from './errors.js';
import { type Deserializer, encodeUtf8, json, type Prepare, type RecordPart, type Serializer, text } from './serde.js';
import {
  type DeclaredTopic,
  isDeclared,
  type SchemaIssue,
  type StandardSchema,
  type Topic,
  type TopicSettings,
  withNames,
} from './topic.js';

export interface TopicOptions<Input = unknown, ReplyInput = unknown, Value = Input, Reply = ReplyInput> extends TopicSettings {
  /** Validates each value that is written or read. It must be synchronous. */
  readonly schema?: StandardSchema<Input, Value> | undefined;
  /** Like `schema`, for the replies of `request` and `serve`. */
  readonly reply?: StandardSchema<ReplyInput, Reply> | undefined;
  /** Default: JSON. */
  readonly valueSerializer?: Serializer<Input> | undefined;
  /** Default: JSON. The schema validates what it returns. */
  readonly valueDeserializer?: Deserializer<Input> | undefined;
}

const aSchema = rule('a Standard Schema, such as a zod schema', (value) => aFunction.test(Object(value)['~standard']?.validate));

/** The options with which a topic is created. */
export const topicShape = {
  kind: oneOf(...topicKinds),
  partitions: aCount,
  replicationFactor: aCount,
  configs: objectOf(aString),
};

/**
 * Declares a topic's name, its kind and the type of its values. Every call and hook accepts the result in place of the name. Keys
 * are then strings, and values JSON. Without a schema, `defineTopic<Order>(name)` gives the type and validates nothing.
 */
export function defineTopic<Input = unknown, ReplyInput = unknown, Value = Input, Reply = ReplyInput>(
  name: string,
  options: TopicOptions<Input, ReplyInput, Value, Reply> & { readonly kind: 'state' },
): DeclaredTopic<Value, Input, Reply, ReplyInput> & { readonly kind: 'state' };
export function defineTopic<Input = unknown, ReplyInput = unknown, Value = Input, Reply = ReplyInput>(
  name: string,
  options?: TopicOptions<Input, ReplyInput, Value, Reply>,
): DeclaredTopic<Value, Input, Reply, ReplyInput>;
export function defineTopic(name: string, options: TopicOptions = {}): DeclaredTopic {
  checkArgument('defineTopic', 'the name', name, aString);
  const serializers = { valueSerializer: aFunction, valueDeserializer: aFunction };
  checkOptions('defineTopic', options, { ...topicShape, schema: aSchema, reply: aSchema, ...serializers });
  return Object.freeze({ ...options, isDeclaredTopic: true, name, kind: options.kind ?? 'events' });
}

/** The replies to a declared topic's requests are JSON too. */
export function repliesOf(topic: Topic, replyTopic: Topic): Topic {
  return isDeclared(topic) && !isDeclared(replyTopic) ? defineTopic(replyTopic, { schema: topic.reply }) : replyTopic;
}

const issuesShownMax = 3;

function issueText({ message, path = [] }: SchemaIssue): string {
  const fields = Array.from(path, (part) => String(typeof part === 'object' ? part.key : part));
  return fields.length === 0 ? message : `${fields.join('.')}: ${message}`;
}

/** Returns the schema's output. Null is a tombstone only on a compacted topic. Elsewhere readers expect a value. */
function validated({ name, kind, schema, configs }: DeclaredTopic, value: unknown, isNull: boolean): unknown {
  if (schema === undefined || (isNull && (kind === 'state' || configs?.['cleanup.policy']?.includes('compact')))) return value;
  const result = schema['~standard'].validate(value);
  if ('then' in result) {
    result.then(undefined, () => undefined);
    throw invalidArgument(`the schema of topic '${name}' returned a promise; use a synchronous schema that does not throw`);
  }
  if (result.issues === undefined) return result.value;
  const problems = result.issues.slice(0, issuesShownMax).map(issueText).join('; ');
  const note = isNull ? ' (null deletes a key only on a state topic)' : '';
  const error = invalidArgument(`the value does not match the schema of topic '${name}': ${problems}${note}`);
  throw Object.assign(error, { cause: result.issues });
}

/** Validates and serializes a value of a declared topic. */
export function serializeDeclared(topic: DeclaredTopic, value: unknown): Uint8Array | null {
  const isNull = value === null || value === undefined;
  if (isNull || topic.valueSerializer !== undefined) {
    validated(topic, value ?? null, isNull);
    return isNull ? null : (topic.valueSerializer as Serializer<unknown>)(value, topic.name);
  }
  const document = JSON.stringify(value);
  if (document === undefined) throw invalidArgument(`a value of topic '${topic.name}' must be JSON, not a ${typeof value}`);
  if (topic.schema !== undefined) validated(topic, JSON.parse(document), false);
  return encodeUtf8(document);
}

export const documentOf = (value: unknown) =>
  JSON.stringify(value, (_, each) => (typeof each === 'bigint' ? String(each) : each));

/** The schema's output for a value that has been stored, as JSON. */
const readBack = (topic: DeclaredTopic, value: unknown) =>
  documentOf(validated(topic, topic.valueSerializer ? value : JSON.parse(documentOf(value) ?? 'null'), false));

/** Whether the schema has different outputs for two values. A default that is random, or is the time, does not count. */
export function isReadDifferently(topic: DeclaredTopic, value: unknown, other: unknown): boolean {
  const [before, between, after] = [value, other, value].map((each) => readBack(topic, each));
  return before === after && before !== between;
}

/** Whether writing back a value that was read would change it, as with a transform that multiplies by 100. */
export function isTransformedAgain(topic: Topic, output: unknown): boolean {
  if (!isDeclared(topic) || topic.schema === undefined) return false;
  try {
    return readBack(topic, output) !== documentOf(output);
  } catch {
    // Such a value cannot be written back at all, and `update` must still be able to replace it.
    return false;
  }
}

type DeserializerOptions = Partial<Record<`${RecordPart}Deserializer`, Deserializer<unknown>>>;

function valueDeserializerOf(topic: DeclaredTopic): Deserializer<unknown> {
  const deserialize: Deserializer<unknown> = topic.valueDeserializer ?? json.deserialize;
  const validating: Deserializer<unknown> = (bytes, name, headers, part) =>
    validated(topic, bytes && deserialize(bytes, name, headers, part), bytes === null);
  return Object.assign(validating, { prepare: deserialize.prepare });
}

/** Chooses a deserializer by the record's topic. */
function byTopic(declared: ReadonlyMap<string, Deserializer<unknown>>, other: Deserializer<unknown>): Deserializer<unknown> {
  const deserialize: Deserializer<unknown> = (bytes, name, headers, part) =>
    (declared.get(name) ?? other)(bytes, name, headers, part);
  // The records that are prepared together are of one topic.
  const prepare: Prepare = async (records, part, signal) => {
    const [first] = records;
    await (declared.get(first?.topic ?? '') ?? other).prepare?.(records, part, signal);
  };
  return Object.assign(deserialize, [other, ...declared.values()].some((each) => each.prepare) && { prepare });
}

/**
 * Gives a reader's options the deserializers of its declared topics. The options' own deserializers apply to its other topics.
 * If it has no others, they replace those of the declarations.
 */
export function withDeserializers<Options>(options: Options, topics: readonly unknown[]): Options {
  const declared = topics.filter(isDeclared);
  if (declared.length === 0 || !isPlainObject(options)) return options;
  const choose = (part: RecordPart, deserializerOf: typeof valueDeserializerOf) => {
    const own = (options as DeserializerOptions)[`${part}Deserializer`];
    if (own !== undefined && (declared.length === topics.length || !aFunction.test(own))) return own;
    return byTopic(new Map(declared.map((topic) => [topic.name, deserializerOf(topic)])), own ?? ((bytes) => bytes));
  };
  const keyDeserializer = choose('key', () => text.deserialize);
  return { ...options, keyDeserializer, valueDeserializer: choose('value', valueDeserializerOf) };
}

/** The names and declarations in a reader's option `topic` or `topics`. */
export function topicsOf(options: unknown): readonly unknown[] {
  const { topic, topics = [topic] } = Object(options);
  return Array.isArray(topics) ? topics.map((entry) => entry?.topic ?? entry) : [];
}

/** Turns a reader's options into ones with only names and deserializers. */
export function resolveTopics<Named>(options: object): Named {
  return withNames(withDeserializers(options, topicsOf(options)));
}
