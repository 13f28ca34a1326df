// Reads the workload files of the OpenMessaging Benchmark.

import { isObject } from '@millrace/common/json';
import { suggestion } from '@millrace/common/nearest';
import { failed, messageOf, ok, type Result } from '@millrace/common/result';
import { parse } from 'yaml';
import { defaultWorkload, type Workload } from './workload.js';

/** The numeric fields, with their defaults. A field without a default is required. */
const numericFields = {
  topics: undefined,
  partitionsPerTopic: undefined,
  messageSize: undefined,
  subscriptionsPerTopic: undefined,
  producersPerTopic: undefined,
  consumerPerSubscription: undefined,
  producerRate: undefined,
  testDurationMinutes: undefined,
  consumerBacklogSizeGB: 0,
  warmupDurationMinutes: 1,
};
const payloadFields = ['payloadFile', 'useRandomizedPayloads', 'randomBytesRatio', 'randomizedPayloadPoolSize'];
const knownFields = [...Object.keys(numericFields), ...payloadFields, 'name', 'keyDistributor'];

/** The number of keys for each `keyDistributor`. The benchmark's own distributors draw from 10,000 keys. */
const keysCounts: ReadonlyMap<unknown, number> = new Map([
  ['NO_KEY', 0],
  ['KEY_ROUND_ROBIN', 10_000],
  ['RANDOM_NANO', 10_000],
]);

/** Converts the text of a workload file. `fallbackName` names a workload whose file has no `name`. */
export function parseOpenMessaging(source: string, fallbackName: string): Result<Workload, string> {
  let content: unknown;
  try {
    content = parse(source, { logLevel: 'error' });
  } catch (error) {
    return failed(`it is not valid YAML: ${messageOf(error).split('\n')[0]}`);
  }
  if (!isObject(content)) return failed('it must be a YAML mapping with fields such as topics and producerRate');
  const fields = { ...content };
  const unknown = Object.keys(fields).find((name) => !knownFields.includes(name));
  if (unknown !== undefined) return failed(`the field ${unknown} is not supported${suggestion(unknown, knownFields)}`);

  const numbers = {} as Record<keyof typeof numericFields, number>;
  for (const name of Object.keys(numericFields) as (keyof typeof numericFields)[]) {
    const value = fields[name] ?? numericFields[name];
    if (value === undefined) return failed(`the field ${name} is missing`);
    const mayHaveFraction = name.endsWith('Minutes') || name.endsWith('GB');
    if (typeof value !== 'number' || value < 0 || !(mayHaveFraction ? Number.isFinite(value) : Number.isSafeInteger(value)))
      return failed(`${name} must be a ${mayHaveFraction ? '' : 'whole '}number of 0 or more, not ${JSON.stringify(value)}`);
    numbers[name] = value;
  }
  const keys = keysCounts.get(fields['keyDistributor'] ?? 'NO_KEY');
  if (keys === undefined) return failed(`keyDistributor must be one of ${[...keysCounts.keys()].join(', ')}`);

  const { producerRate: rate, messageSize: recordSize } = numbers;
  const backlogSize = Math.round(numbers.consumerBacklogSizeGB * 2 ** 30);
  // The benchmark's test duration begins when the backlog is complete.
  const backlogSeconds = rate === 0 ? 0 : Math.ceil(backlogSize / recordSize / rate);
  const notes = [
    payloadFields.some((name) => fields[name]) &&
      "The file's payload settings were not used: values are random bytes, unless --payload-file is given.",
    fields['keyDistributor'] === 'RANDOM_NANO' && 'Keys were used in turn, although the file asks for a random order.',
    rate === 0 && 'A producerRate of 0 ran unthrottled. Use --find-max to search for the highest sustainable rate.',
  ];
  return ok({
    ...defaultWorkload,
    name: String(fields['name'] ?? fallbackName),
    topics: numbers.topics,
    partitions: numbers.partitionsPerTopic,
    producers: numbers.producersPerTopic,
    subscriptions: numbers.subscriptionsPerTopic,
    // The benchmark leaves surplus consumers idle, and its files without subscriptions have 0 consumers.
    consumers: Math.max(1, Math.min(numbers.consumerPerSubscription, numbers.partitionsPerTopic)),
    warmupSeconds: numbers.warmupDurationMinutes * 60,
    durationSeconds: numbers.testDurationMinutes * 60 + backlogSeconds,
    recordSize,
    keys,
    rate,
    backlogSize,
    notes: notes.filter((note) => note !== false),
  });
}
