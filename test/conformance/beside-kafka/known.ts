/** Where a node answers otherwise than Apache Kafka on purpose. docs/CLIENTS.md tells those that a user may meet. */
export interface KnownDifference {
  readonly why: string;
  /** Each for a question and a line of `differencesOf`, a space between them; each has to be met. */
  readonly lines: readonly RegExp[];
}

export const known: readonly KnownDifference[] = [
  {
    why: 'Batches are opaque: what is under a right CRC is stored, where Kafka reads every record.',
    lines: [/^Produce: (records that are none|gzip that is none) /],
  },
  {
    why: 'Kafka writes into such a batch; here it would stay as it came, and tell readers what is not true.',
    lines: [/^Produce: (the time of an append|a horizon of deletion) /],
  },
  {
    why: 'Refused by both, for another of several reasons, or by Kafka as an error of its own.',
    lines: [
      /^Produce: (less than a header|a cut batch) .*errorCode: 2, Kafka 87$/,
      /^Produce: an unknown codec .*errorCode: 76, Kafka -1$/,
      /^Produce: a transaction of nobody .*errorCode: 48, Kafka 53$/,
      /^DescribeProducers: .*\[no name!\].*errorCode: 3, Kafka 17$/,
      /^CreateTopics: .*\[__cluster_metadata\]\.errorCode: 17, Kafka 42$/,
      /^CreateTopics: neither partitions nor replicas.*errorCode: 37, Kafka 38$/,
      /^CreateTopics: a million partitions.*errorCode: 37, Kafka 44$/,
      /^IncrementalAlterConfigs: an unknown operation .*errorCode: 42, Kafka -1$/,
    ],
  },
  {
    why: 'A refusal says less beside its code: not where the log starts, and of the records at fault one at most.',
    lines: [
      /^Produce: .*logStartOffset: -1, Kafka 0$/,
      /^Produce: .*recordErrors\[\d\]: only Kafka$/,
      /^DescribeTopicPartitions: odd names .*topicAuthorizedOperations: -2147483648/,
      /^DeleteTopics: (a name twice .*topicId|an id twice .*: only)/,
    ],
  },
  {
    why: 'Kafka tells of a duplicate the time of its last record as that of its append, whatever the topic’s timestamps are.',
    lines: [/^Produce: .* again .*logAppendTimeMs: -1/],
  },
  {
    why: 'Kafka tells of records that were deleted when it is asked for the largest timestamp.',
    lines: [/^ListOffsets: place -3 (behind a cut|when all is gone)/],
  },
  {
    why: 'What Kafka refuses as a whole, or leaves out, is answered as far as it makes sense.',
    lines: [
      /^Produce: (no partitions|larger than a segment) /,
      /^Fetch: (-1 bytes|a partition twice|an unknown isolation|as a replica) /,
      /^ListOffsets: a partition twice /,
      /^DeleteTopics: once by name, once by id /,
      /^Metadata: by ids in version 11 /,
      /^SyncGroup: of no protocol /,
      /^DeleteGroups: a group twice .*#2\]: only we$/,
    ],
  },
  {
    why: 'An epoch that lasts has never been further than it is: such an offset is out of range, and no sign of a log that was cut.',
    lines: [/^Fetch: behind 10 of epoch 0 /],
  },
  { why: 'A session of few partitions costs more than it saves.', lines: [/^Fetch: a session of nothing .sessionId: 0/] },
  {
    why: 'A topic that is made by asking for it is there with the answer.',
    lines: [/^Metadata: names that may be made .topics\[made-by-asking\]/],
  },
  { why: 'Synced by default.', lines: [/^DescribeConfigs: .*\[flush\.messages\].*value: "1"/] },
  {
    why: 'A default is named by the node’s setting in the finest unit, which in Kafka has none.',
    lines: [/^DescribeConfigs: .*synonyms\[log\.(flush\.interval|retention|roll|roll\.jitter)\.ms\]: only we$/],
  },
  {
    why: 'This Kafka has settings of its own: one from the test, one from the formatting of its disk.',
    lines: [/^DescribeConfigs: all of a topic .*configs\[(file\.delete\.delay\.ms|min\.insync\.replicas)\]/],
  },
  {
    why: 'Segments may be as small as in Kafka 3, and a ratio is a number.',
    lines: [
      /^CreateTopics: values of segment\.bytes .*: 0, Kafka 40$/,
      /^CreateTopics: values of min\.cleanable\.dirty\.ratio .*"NaN".*: 40, Kafka 0$/,
    ],
  },
  {
    why: 'Groups have no configs that anybody might be allowed to see or change.',
    lines: [/^DescribeGroups: what is allowed .*authorizedOperations/],
  },
  {
    why: 'While members have not agreed on a protocol it is not known what they read: no offset is deleted.',
    lines: [/^OffsetDelete: while others join .topics\[unread\].*errorCode: 86, Kafka 0$/],
  },
  {
    why: 'A negative offset, which kafkajs commits to reset a group, deletes the one before and is not kept itself.',
    lines: [/^(OffsetFetch|DescribeGroups): (behind a commit: )?(no|a negative) offset /],
  },
];
