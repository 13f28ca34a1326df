// Transforms and predicates that work on topics and headers.

import { RE2JS } from 're2js';
import { type Fields, field } from '../api/config.js';
import { defineTransform, type PredicatePlugin } from '../api/transform.js';
import { regexField } from '../config/patterns.js';
import { kafkaNames } from './data-transform.js';
import { checkTimeFormat, formatTime } from './dates.js';

const topicPlaceholder = `\${topic}`;
const timePlaceholder = `\${timestamp}`;

/**
 * Caches the result for the last topic. Consecutive records usually have the same topic, so the regular expression rarely runs.
 */
function rememberingLast<Value>(compute: (topic: string) => Value): (topic: string) => Value {
  let last: { readonly topic: string; readonly value: Value } | undefined;
  return (topic) => {
    if (last?.topic !== topic) last = { topic, value: compute(topic) };
    return last.value;
  };
}

/** Returns a function that replaces a name as Java does. Its result is undefined unless `regex` matches the whole name. */
export function topicRenamer(regex: RE2JS, replacement: string): (name: string) => string | undefined {
  // Java writes the whole match and named groups differently.
  const template = replacement
    .replaceAll('$0', () => '$&')
    .replace(/\$\{(\w+)\}/g, (_reference, group) => {
      if (Object.hasOwn(regex.namedGroups(), group)) return `$<${group}>`;
      throw new Error(`the replacement refers to the group ${group}, but the regular expression has no (?<${group}>…)`);
    });
  const whole = RE2JS.compile(`^(?:${regex.pattern()})$`);
  return rememberingLast((name) => (regex.testExact(name) ? whole.matcher(name).replaceFirst(template) : undefined));
}

const regexRouter = defineTransform({
  ...kafkaNames('RegexRouter'),
  ignoresData: true,
  config: {
    regex: regexField('Matches the whole topic name.'),
    replacement: field.string('The new name, with $1 for the first group.'),
  },
  create({ regex, replacement }) {
    const rename = topicRenamer(regex, replacement);
    return (record) => ({ ...record, topic: rename(record.topic) ?? record.topic });
  },
});

const timestampRouter = defineTransform({
  ...kafkaNames('TimestampRouter'),
  ignoresData: true,
  config: {
    'topic.format': field.string('The new name.', { default: `${topicPlaceholder}-${timePlaceholder}` }),
    'timestamp.format': field.string('The format of the timestamp, in UTC.', { default: 'yyyyMMdd', check: checkTimeFormat }),
  },
  create: (config) => (record) => {
    const time = formatTime(record.timestamp ?? Date.now(), config['timestamp.format']);
    return {
      ...record,
      topic: config['topic.format'].replaceAll(topicPlaceholder, record.topic).replaceAll(timePlaceholder, time),
    };
  },
});

const filter = defineTransform({ ...kafkaNames('Filter'), ignoresData: true, config: {}, create: () => () => null });

const insertHeader = defineTransform({
  ...kafkaNames('InsertHeader'),
  ignoresData: true,
  config: { header: field.string('The name of the header.'), 'value.literal': field.string('Its value.') },
  create: (config) => (record) => ({
    ...record,
    headers: [...(record.headers ?? []), { key: config.header, value: config['value.literal'] }],
  }),
});

const dropHeaders = defineTransform({
  ...kafkaNames('DropHeaders'),
  ignoresData: true,
  config: { headers: field.list('The headers to remove.') },
  create: (config) => (record) => ({ ...record, headers: record.headers?.filter(({ key }) => !config.headers.includes(key)) }),
});

export const routingTransforms = [regexRouter, timestampRouter, filter, insertHeader, dropHeaders];

function predicate<Declared extends Fields>(
  name: string,
  config: Declared,
  create: PredicatePlugin<Declared>['create'],
): PredicatePlugin<Declared> {
  return { kind: 'predicate', name, aliases: [`org.apache.kafka.connect.transforms.predicates.${name}`], config, create };
}

export const builtInPredicates = [
  predicate('TopicNameMatches', { pattern: regexField('Matches the whole topic name.') }, ({ pattern }) => {
    const matches = rememberingLast((topic) => pattern.testExact(topic));
    return (record) => matches(record.topic);
  }),
  predicate(
    'HasHeaderKey',
    { name: field.string('The name of the header.') },
    (config) => (record) => (record.headers ?? []).some(({ key }) => key === config.name),
  ),
  predicate('RecordIsTombstone', {}, () => (record) => record.value === null),
];
