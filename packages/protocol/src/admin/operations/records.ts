// Declares the admin API for looking at a topic's records: searching them, listing the latest record of each key (its *row*), and
// counting them over time. The schema builders come from schema.ts (imported as `is`).

import { queryLengthMax } from '../../record-query.js';
import { actions } from '../../security/actions.js';
import * as is from './schema.js';

const bytes = is.named('BytesView', {
  text: is.nullable(is.string()),
  encoding: is.optional(is.oneOf(['base64'], 'Present if the bytes are not valid UTF-8')),
  size: is.optional(is.integer('The full size in bytes. Present only if text holds just the first of them')),
});

/** The schema of a record's fields, shared by all responses that contain records. */
export const recordFields = {
  ...is.integers('offset', 'timestamp'),
  key: bytes,
  value: bytes,
  headers: is.array(is.object({ name: is.string(), value: bytes })),
  truncated: is.optional(
    is.boolean(
      'Present if the record would take more than 8 MiB as JSON. It is then cut to 64 KiB each of key and value, and 100 headers ' +
        'with 1 KiB each of name and value. Use a Kafka client or a consumer of the SDK to read all of it',
    ),
  ),
  headersCount: is.optional(is.integer('The full number of headers of a truncated record')),
};

const foundRecord = is.named('FoundRecord', { partition: is.integer(), ...recordFields });

const gap = is.named('SearchGap', { partition: is.integer(), error: is.failure }, 'A part of a partition that could not be read');

const search = is.object({
  query: is.optional(
    is.string('Terms such as key=ann, header.trace=abc, value.total>100 or a word. By default every record matches', {
      maxLength: queryLengthMax,
    }),
  ),
  fromMs: is.optional(is.count('Matches only records with this timestamp or a later one')),
  toMs: is.optional(is.count('Matches only records with an earlier timestamp')),
  partitions: is.optional(
    is.array(
      is.object({ partition: is.count(), startOffset: is.optional(is.count()), endOffset: is.optional(is.count('Exclusive')) }),
      'By default, all partitions from their start to their end at the time of the first request',
      { minItems: 1 },
    ),
  ),
  direction: is.optional(is.oneOf(['forward', 'backward'], 'forward (default) returns the oldest records first')),
  atMs: is.optional(
    is.count(
      "The time at which the search starts. A forward search starts at each partition's first record with this timestamp or a later one, and a backward search at the record before that",
    ),
  ),
  isolation: is.optional(is.oneOf(['read_committed', 'read_uncommitted'], 'The isolation level. The default is read_committed')),
  limit: is.optional(is.count('The most records in one response: 100 by default, and at most 1,000', 1)),
  cursor: is.optional(is.string('Continues a search. Send it with the same fields as the first request')),
});

const ofTopic = { parameters: { topic: is.topicName }, errors: { 404: 'The topic or partition does not exist' } };

export const recordOperations: is.AdminOperations = {
  searchRecords: {
    ...ofTopic,
    mayArriveLate: true,
    route: 'POST /api/v1/topics/{topic}/search',
    summary: "Search a topic's records, or list them, with the partitions merged by time",
    access: 'per-resource',
    isForApplications: true,
    isRepeatable: true,
    quota: 'consumer_byte_rate',
    timeoutMs: 30_000,
    body: search,
    isBodyOptional: true,
    response: is.named('SearchPage', {
      records: is.array(foundRecord, 'May be empty before the end'),
      gaps: is.array(gap, 'Each gap is reported once'),
      undecodedCount: is.integer('The records since the previous page whose value a term needed but could not decode'),
      cursor: is.optional(is.string('Absent on the last page')),
      isComplete: is.boolean('True on the last page, unless any page had gaps'),
      progress: is.optional(
        is.object(is.integers('searched', 'total'), 'Counted in offsets. Absent for a token that is limited to keys'),
      ),
      ends: is.optional(
        is.array(
          is.object(is.integers('partition', 'offset')),
          'Where a complete forward search has ended. Absent for a token that is limited to keys',
        ),
      ),
    }),
  },
  listRows: {
    route: 'GET /api/v1/topics/{topic}/rows',
    summary: 'List the latest committed record of each key that has a value, in the byte order of the keys',
    parameters: {
      topic: is.topicName,
      prefix: is.optional(is.string('Lists only the keys that start with this text')),
      after: is.optional(is.string("The previous page's next", { pattern: '^k[\\w-]*$' })),
      limit: is.optional(is.between(1, 1000, 'The most rows in one response, by default 100')),
    },
    isQueryStrict: true,
    errors: { 404: 'The topic does not exist' },
    access: 'per-resource',
    isForApplications: true,
    quota: 'consumer_byte_rate',
    timeoutMs: 30_000,
    response: is.named('RowsPage', {
      rows: is.array(foundRecord, 'May be fewer than the limit, or none, before the end. A row of more than 1 MiB is truncated'),
      next: is.optional(is.string('Absent on the last page')),
    }),
  },
  describeTopicVolume: {
    ...ofTopic,
    parameters: { topic: is.topicName, partition: is.optional(is.count('By default, all')) },
    route: 'GET /api/v1/topics/{topic}/volume',
    summary: "Count a topic's records in equal intervals, from its oldest record until now",
    access: ({ topic = '' }) => [actions.consume(topic)],
    timeoutMs: 30_000,
    response: is.named('TopicVolume', {
      ...is.integers('startMs', 'intervalMs'),
      counts: is.array(
        is.integer(),
        'Offsets, which include transaction markers and records that were aborted or compacted away',
      ),
      partitionsCount: is.integer('How many partitions were asked for'),
      countedPartitions: is.integer('Lower than partitionsCount if there are more than 64, or some could not be read'),
    }),
  },
};
