// Run-time checks of the arguments of public methods. Plain JavaScript has no compiler to catch a misspelled option, and an
// ignored option is worse than an error: the call appears to work.

import { nearest } from '@millrace/common/nearest';
import { isOffset } from '@millrace/protocol/offset';
import { invalidArgument } from './errors.js';
import { isDeclared, type Topic } from './topic.js';

/** What a value must be. `expected` completes the sentence "x must be …". */
export interface Rule {
  readonly expected: string;
  readonly isRequired?: true;
  /** For an object: the rule for the value of each property. */
  readonly values?: Rule;
  /** For an array: the rule for each item. `test` includes it. */
  readonly item?: Rule;
  test(value: unknown): boolean;
}

/** One rule per option. The compiler keeps it in step with the options type. */
export type Shape<Options> = { readonly [Name in keyof Options]-?: Rule };

export function rule(expected: string, test: Rule['test']): Rule {
  return { expected, test };
}

export const required = (optional: Rule): Rule => ({ ...optional, isRequired: true });

export const aString = rule('a string', (value) => typeof value === 'string');
export const aName = rule('a non-empty string', (value) => typeof value === 'string' && value !== '');
export const aNumber = rule('a number', (value) => typeof value === 'number');
export const aCount = rule('a non-negative integer', (value) => typeof value === 'number' && isOffset(value));
export const aBoolean = rule('true or false', (value) => typeof value === 'boolean');
export const aFunction = rule('a function', (value) => typeof value === 'function');
export const anObject = rule('an object', isPlainObject);
export const anArray = rule('an array', Array.isArray);
export const aSignal = rule('an AbortSignal', (value) => typeof (value as AbortSignal | null)?.aborted === 'boolean');
export const partitionNumbers = arrayOf('partition numbers', aCount);
/** For a value that the code using it checks, with a more specific message. */
export const checkedLater = rule('given', (value) => value !== undefined);

export function oneOf(...choices: readonly unknown[]): Rule {
  return rule(`one of ${choices.map(describe).join(', ')}`, (value) => choices.includes(value));
}

export function arrayOf(what: string, item: Rule): Rule {
  return { ...rule(`an array of ${what}`, (value) => Array.isArray(value) && value.every(item.test)), item };
}

export function objectOf(values: Rule): Rule {
  return { ...anObject, values };
}

/** Whether `value` keeps its contents in properties, unlike an array, a Map or a Date. */
export function isPlainObject(value: unknown): boolean {
  return typeof value === 'object' && tagOf(value) === 'Object';
}

/** Throws unless `value` follows the rule. `method` and `name` identify it in the message. */
export function checkArgument(method: string, name: string, value: unknown, { expected, test, values, item }: Rule): void {
  if (!test(value)) {
    const found = item && Array.isArray(value) ? `one with ${describe(value.find((each) => !item.test(each)))}` : describe(value);
    throw invalidArgument(`${method}: ${name} must be ${expected}, not ${found}`);
  }
  if (values === undefined) return;
  for (const [key, each] of Object.entries(value as object)) {
    if (values.test(each)) continue;
    const type = typeof each === 'number' || typeof each === 'boolean' ? `the ${typeof each} ` : '';
    throw invalidArgument(`${method}: ${name}['${key}'] must be ${values.expected}, not ${type}${describe(each)}`);
  }
}

/** Returns the topic's name, also if it was given as a declaration. */
export function checkTopicName(method: string, topic: Topic): string {
  if (isDeclared(topic)) return topic.name;
  checkArgument(method, 'the topic', topic, aString);
  return topic;
}

/** Returns the topic's name. */
export function checkPartition(method: string, topic: Topic, partition: number): string {
  const name = checkTopicName(method, topic);
  checkArgument(method, 'the partition', partition, aCount);
  return name;
}

/** Throws if `options` has a key that `shape` lacks, or a value that breaks its rule. An undefined option counts as absent. */
export function checkOptions(method: string, options: unknown, shape: Readonly<Record<string, Rule>>): void {
  checkArgument(method, 'the options', options, anObject);
  const given = options as Readonly<Record<string, unknown>>;
  for (const name of Object.keys(given)) {
    if (!Object.hasOwn(shape, name)) throw unknownName(method, 'option', name, Object.keys(shape));
  }
  for (const [name, expected] of Object.entries(shape)) {
    if (given[name] !== undefined || expected.isRequired) checkArgument(method, name, given[name], expected);
  }
}

const useAddress = "pass the gateway addresses (not the Kafka ports) as the first argument: connect(['127.0.0.1:9080'])";
const useGroupConfig = "the server decides it, from the group's config consumer.session.timeout.ms";

/** Options of Kafka clients that have no counterpart here, and what to do instead. */
const unsupported: ReadonlyMap<string, string> = new Map([
  ['messages', 'pass one record per call, as { topic, key, value }, and the producer batches them'],
  ['fromBeginning', "use from: 'beginning'"],
  ['autoOffsetReset', "use from: 'beginning' or from: 'end'"],
  ['eachMessage', 'iterate over the consumer, or set a group and call consumer.run({ eachMessage })'],
  ['sessionTimeout', useGroupConfig],
  ['sessionTimeoutMs', useGroupConfig],
  ['brokers', useAddress],
  ['bootstrapServers', useAddress],
]);

/** Names from Kafka clients, or likely guesses, that are too far from ours to be found as typos. */
const counterparts: ReadonlyMap<string, readonly string[]> = new Map([
  ['tls', ['ssl']],
  ['sasl', ['auth']],
  ['numPartitions', ['partitions']],
  ['configEntries', ['configs']],
  ['dryRun', ['validateOnly']],
  ['connectionTimeout', ['connectTimeoutMs']],
  ['timeout', ['requestTimeoutMs', 'maxWaitMs']],
  ['retry', ['reconnect', 'deliveryTimeoutMs']],
  ['transactionTimeout', ['transactionTimeoutMs']],
  ['isolationLevel', ['isolation']],
  ['readUncommitted', ['isolation']],
  ['consumerGroupId', ['groupId']],
  ['groupId', ['group']],
  ['enableAutoCommit', ['autoCommit']],
  ['partitionAssigners', ['assignor']],
  ['groupRemoteAssignor', ['assignor']],
  ['partitionsConsumedConcurrently', ['concurrency']],
  ['batchSize', ['maxBatchSize']],
  ['bufferMemory', ['maxBufferedBytes']],
  ['enableIdempotence', ['idempotent']],
  ['compressionType', ['compression']],
  ['createPartitioner', ['partitioner']],
  ['key', ['keySerializer', 'keyDeserializer']],
  ['value', ['valueSerializer', 'valueDeserializer']],
  ['message', ['value']],
  ['token', ['resumeToken']],
  ['offset', ['from']],
  ['from', ['offset']],
]);

/** Builds the error for an unknown key. It names the likely right one, or else lists them all. */
export function unknownName(method: string, kind: 'option' | 'field', name: string, known: readonly string[]): Error {
  // Kafka's dotted settings, such as batch.size, are looked up in camel case.
  const camelCase = name.replace(/[._-](.)/g, (_, letter: string) => letter.toUpperCase());
  const instead = unsupported.get(camelCase);
  if (instead !== undefined) return invalidArgument(`${method}: ${name} is not supported; ${instead}`);
  const meant = counterparts.get(camelCase)?.find((other) => known.includes(other)) ?? nearest(camelCase, known);
  const hint = meant === undefined ? `the ${kind}s are ${known.join(', ')}` : `did you mean '${meant}'?`;
  return invalidArgument(`${method}: unknown ${kind} '${name}'; ${hint}`);
}

/** A short description of a value for an error message. */
export function describe(value: unknown): string {
  if (typeof value === 'string') return `'${value.length > 40 ? `${value.slice(0, 40)}…` : value}'`;
  if (typeof value === 'function') return 'a function';
  if (typeof value !== 'object' || value === null) return String(value);
  if (Array.isArray(value)) return 'an array';
  return isPlainObject(value) ? 'an object' : `a ${tagOf(value)}`;
}

function tagOf(value: unknown): string {
  return Object.prototype.toString.call(value).slice('[object '.length, -1);
}

/** JavaScript timers fire immediately if their delay exceeds this. */
export const timerMsMax = 2 ** 31 - 1;
/** Half the timer limit, because the client waits twice the server-side timeout for a response. */
export const requestTimeoutMsMax = 2 ** 30 - 1;

export function checkRange(name: string, value: number, min: number, max: number): number {
  if (Number.isFinite(value) && value >= min && value <= max) return value;
  throw invalidArgument(`${name} must be between ${min} and ${max}, but is ${value}`);
}
