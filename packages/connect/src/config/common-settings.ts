// The settings that the worker interprets for every connector. They have Kafka Connect's names where it has them.

import { topicNameError } from '@millrace/protocol/topic-name';
import { type FieldOptions, field } from '../api/config.js';
import { subscriptionField, topicField } from './patterns.js';

const dayMs = 86_400_000;

export function connectorNameError(name: string): string | undefined {
  return /^\w[\w.-]{0,127}$/.test(name)
    ? undefined
    : 'must have 1 to 128 letters, digits, dots, dashes or underscores, and not start with a dot or dash';
}

const stepCountMax = 100;
const stepNames: FieldOptions<readonly string[]> = {
  default: [],
  check: (names) =>
    names.length > stepCountMax || names.some((name) => name.length > 128)
      ? `must have at most ${stepCountMax} names, of up to 128 characters`
      : undefined,
};

export const commonSettings = {
  name: field.string('The name of the connector.', { default: 'unnamed', check: connectorNameError }),
  'tasks.max': field.integer('The most tasks that share the work.', { default: 1, min: 1, max: 64 }),
  transforms: field.list('Names for the transforms, in the order in which they apply.', stepNames),
  predicates: field.list('Names for the predicates that transforms refer to.', stepNames),
  'errors.tolerance': field.optional(
    field.choice(
      'With none, a bad record fails its task. With all, it is dead-lettered. The default is all if a dead-letter topic is named.',
      ['none', 'all'],
    ),
  ),
  'errors.deadletterqueue.topic.name': field.optional(topicField('The topic for bad records. The default is NAME-dead-letters.')),
  'errors.deadletterqueue.topic.replication.factor': field.integer("Its replication factor, or -1 for the cluster's default.", {
    default: -1,
    min: -1,
  }),
  'errors.deadletterqueue.context.headers.enable': field.boolean('Has no effect: dead letters always carry their reason.', {
    default: true,
  }),
  'errors.log.enable': field.boolean('Whether the worker logs the reason for every bad record, and not only for the first.', {
    default: false,
  }),
  'errors.retry.delay.max.ms': field.integer('The longest wait before a failed task restarts.', {
    default: 60_000,
    min: 100,
    max: dayMs,
  }),
  'stall.timeout.ms': field.integer('How long a task may make no progress before it is reported as stalled.', {
    default: 120_000,
    min: 100,
  }),
};

export const sourceSettings = {
  'exactly.once.support': field.choice('Has no effect: sources always use transactions.', ['requested', 'required'], {
    default: 'required',
  }),
  'transaction.boundary.interval.ms': field.integer('How often a busy task commits. A task that has caught up commits at once.', {
    default: 250,
    min: 0,
    max: 30_000,
  }),
  'topic.creation.default.partitions': field.integer("The partitions of a new topic, or -1 for the cluster's default.", {
    default: -1,
    min: -1,
  }),
  'topic.creation.default.replication.factor': field.integer("Its replication factor, or -1 for the cluster's default.", {
    default: -1,
    min: -1,
  }),
  'topic.creation.default.cleanup.policy': field.optional(
    field.choice('Its cleanup policy.', ['delete', 'compact', 'compact,delete']),
  ),
  'producer.override.compression.type': field.choice('How batches are compressed.', ['none', 'gzip', 'snappy', 'lz4', 'zstd'], {
    default: 'none',
  }),
};

export const sinkSettings = {
  topics: field.list('The topics to read.', { default: [], check: (names) => names.map(topicNameError).find(Boolean) }),
  'topics.regex': field.optional(subscriptionField('Reads the topics whose whole name matches, including those created later.')),
  'consumer.override.auto.offset.reset': field.choice(
    'With none, a task fails if its next records have been deleted. With earliest, it skips them. A new sink always starts at the beginning.',
    ['none', 'earliest'],
    { default: 'none' },
  ),
  'consumer.override.max.poll.interval.ms': field.integer(
    'How long one call of the sink may make no progress before the task fails, gives up its partitions and restarts.',
    { default: 300_000, min: 100 },
  ),
};
