/**
 * An intentional difference between Millrace's and Apache Kafka's responses. docs/reference/kafka-clients.md lists those that
 * users may encounter.
 */
export interface KnownDifference {
  readonly why: string;
  /** Each pattern matches a request label, a space and a line of `differencesOf`. Every pattern must match at least once. */
  readonly lines: readonly RegExp[];
}

export const knownDifferences: readonly KnownDifference[] = [
  {
    why: 'Kafka rewrites such a batch. Millrace would store it unchanged, which would mislead consumers.',
    lines: [/^Produce: (the LogAppendTime attribute|the delete horizon attribute) /],
  },
  {
    why: 'Both reject the request, but for a different one of several valid reasons, or Kafka reports an internal error.',
    lines: [
      /^Produce: (a partial header|a truncated batch) .*errorCode: 2, Kafka 87$/,
      /^Produce: (garbage records|invalid gzip data) .*errorCode: 87, Kafka -1$/,
      /^Produce: an unknown codec .*errorCode: 76, Kafka -1$/,
      /^DescribeProducers: .*\[no name!\].*errorCode: 3, Kafka 17$/,
      /^ShareAcknowledge: offsets that were never delivered .*errorCode: 121, Kafka 42$/,
      /^ShareFetch: an unknown topic /,
      /^CreateTopics: .*\[__cluster_metadata\]\.errorCode: 17, Kafka 42$/,
      /^CreateTopics: neither partitions nor replicas.*errorCode: 37, Kafka 38$/,
      /^CreateTopics: a million partitions.*errorCode: 37, Kafka 44$/,
      /^IncrementalAlterConfigs: an unknown operation .*errorCode: 42, Kafka -1$/,
    ],
  },
  {
    why: 'Error responses carry less detail, such as no log start offset.',
    lines: [
      /^Produce: .*logStartOffset: -1, Kafka 0$/,
      /^DescribeTopicPartitions: odd names .*topicAuthorizedOperations: -2147483648/,
      /^DeleteTopics: (a name twice .*topicId|an id twice .*: only)/,
    ],
  },
  {
    why: 'For a duplicate, Kafka reports the timestamp of its last record as the append time, whatever the timestamp type.',
    lines: [/^Produce: .* again .*logAppendTimeMs: -1/],
  },
  {
    why: 'Kafka includes deleted records when asked for the maximum timestamp.',
    lines: [/^ListOffsets: timestamp -3 (after DeleteRecords|after deleting all records)/],
  },
  {
    why: 'Where Kafka rejects a whole request or omits an entry, Millrace responds to the parts that make sense.',
    lines: [
      /^Produce: (no partitions|larger than a segment) /,
      /^Fetch: (-1 bytes|a partition twice|an unknown isolation|as a replica) /,
      /^ListOffsets: a partition twice /,
      /^DeleteTopics: once by name, once by id /,
      /^Metadata: by ids in version 11 /,
      /^SyncGroup: without a protocol /,
      /^DeleteGroups: a group twice .*#2\]: only we$/,
    ],
  },
  {
    why: 'An offset beyond the end of the current epoch is out of range. It cannot be the result of a truncation.',
    lines: [/^Fetch: offset 10 with last fetched epoch 0 /],
  },
  {
    why: 'A fetch session for few partitions costs more than it saves.',
    lines: [/^Fetch: a session without partitions .sessionId: 0/],
  },
  {
    why: 'An auto-created topic is already available in the Metadata response that created it.',
    lines: [/^Metadata: names with auto-creation allowed .topics\[auto-created\]/],
  },
  { why: 'Only Millrace has an index by key.', lines: [/\[key\.index\]: only we$/] },
  { why: 'Only Millrace has mirrors inside the broker.', lines: [/\[mirror\.link\]: only we$/] },
  { why: 'Only Millrace has state topics.', lines: [/\[key\.(partitioner|ttl\.ms)\]: only we$/] },
  { why: 'Only Millrace lets a topic opt out of record validation.', lines: [/\[record\.validation\]: only we$/] },
  {
    why: 'Apache Kafka has neither read-only topics nor schema ID validation.',
    lines: [/\[(read\.only|confluent\.(key|value)\.schema\.validation)\]: only we$/],
  },
  { why: 'Millrace syncs by default.', lines: [/^DescribeConfigs: .*\[flush\.messages\].*value: "1"/] },
  {
    why: 'Millrace lists its millisecond broker setting as a synonym, whereas in Kafka that setting has no default.',
    lines: [/^DescribeConfigs: .*synonyms\[log\.(flush\.interval|retention|roll|roll\.jitter)\.ms\]: only we$/],
  },
  {
    why: 'This Kafka broker has two non-default settings: one from the test and one from formatting its storage. Millrace also defaults min.insync.replicas to 2.',
    lines: [/^DescribeConfigs: all configs of a topic .*configs\[(file\.delete\.delay\.ms|min\.insync\.replicas)\]/],
  },
  {
    why: 'Segments may be as small as in Kafka 3, and NaN is not a valid ratio.',
    lines: [
      /^CreateTopics: values of segment\.bytes .*: 0, Kafka 40$/,
      /^CreateTopics: values of min\.cleanable\.dirty\.ratio .*"NaN".*: 40, Kafka 0$/,
    ],
  },
  {
    why: 'Kafka counts the time at which a marker was written as a timestamp of the partition and of its producer.',
    lines: [
      /^ListOffsets: [\w-]+: .*committed, timestamp -3 .*(timestamp: \d+, Kafka "during the test"|offset: 0, Kafka \d+)$/,
      /^DescribeProducers: classic: .*lastTimestamp: \d+, Kafka "during the test"$/,
    ],
  },
  {
    why: 'The offsets topics have different numbers of partitions.',
    lines: [/^DescribeTransactions: .*topics\[__consumer_offsets\]\.partitions: \[\d+\], Kafka \[\d+\]$/],
  },
  {
    why: 'Kafka leaves out a partition whose first offset is pending, so a client would take it for having none.',
    lines: [/^OffsetFetch: \w+: open, stable offsets of all partitions .*: only we$/],
  },
  {
    why: 'Kafka also lists aborted transactions that begin after the returned batches. Clients ignore them.',
    lines: [/^Fetch: classic: one committed batch from \d+ .*abortedTransactions\[\d+\]: only Kafka$/],
  },
  {
    why: 'A producer that a partition does not know may start at any sequence. In the flow of KIP-890, Kafka requires 0.',
    lines: [/^Produce: new: a first batch with a nonzero sequence /],
  },
  {
    why: 'A commit after the timeout gets PRODUCER_FENCED in both flows.',
    lines: [/^EndTxn: late-new: a commit after the timeout .errorCode: 90, Kafka 48$/],
  },
  {
    why: 'WriteTxnMarkers serves only administrators. It aborts the whole transaction through its coordinator, which fences the producer.',
    lines: [
      /^WriteTxnMarkers: a commit .*errorCode: 31, Kafka 0$/,
      /^WriteTxnMarkers: a newer producer epoch .*errorCode: 47, Kafka 0$/,
      /^DescribeTransactions: listed: aborted by an administrator /,
      /^DescribeProducers: listed: aborted by an administrator .*\.(producerEpoch|lastSequence): /,
      /^Fetch: listed: aborted by an administrator, .*\.records: .*marker 48 0002.*Kafka .*marker 48 0001/,
    ],
  },
  {
    why: 'A batch is validated before its partition is added to the transaction.',
    lines: [/^DescribeTransactions: keyed: rejected /],
  },
  {
    why: 'Until the members agree on a protocol their subscriptions are unknown, so no offset is deleted.',
    lines: [/^OffsetDelete: during a rebalance .topics\[unread\].*errorCode: 86, Kafka 0$/],
  },
  {
    why: 'A negative offset, which kafkajs commits to reset a group, deletes the previous offset and is not stored.',
    lines: [/^(OffsetFetch|DescribeGroups): (after a commit: )?(no|a negative) offset /],
  },
  {
    why: 'Clients treat GROUP_ID_NOT_FOUND as fatal, but a member whose group has been deleted only needs to join again.',
    lines: [/^(Consumer|Share)GroupHeartbeat: an unknown group .errorCode: 25, Kafka 69$/],
  },
  {
    why: 'A member that has missed a response is sent its assignment again.',
    lines: [/^ConsumerGroupHeartbeat: the previous epoch after a lost response .assignment/],
  },
  {
    why: 'Every successful response has the heartbeat interval, although a member that has left does not need it.',
    lines: [/^(Consumer|Share)GroupHeartbeat: \w+ leaves.*heartbeatIntervalMs: 5000, Kafka 0$/],
  },
  {
    why: 'An unknown or unchanged leader and its epoch are -1, as the protocol defines. Kafka leaves these fields at 0.',
    lines: [
      /^Share(Fetch|Acknowledge): .*\.currentLeader\.leader(Id|Epoch): -1, Kafka 0$/,
      /^DescribeShareGroupOffsets: .*\.leaderEpoch: -1, Kafka 0$/,
    ],
  },
  {
    why: 'An acknowledgement succeeds only if the member holds the record, so a success means that no other member has accepted it.',
    lines: [/^ShareAcknowledge: an accepted record .*errorCode: 121, Kafka 0$/],
  },
  {
    why: 'Adjacent acquired offsets with the same delivery count are one range, even across batches.',
    lines: [/^ShareFetch: the rest .*acquiredRecords(\[5\]\.lastOffset: 8, Kafka 5|\[6\]: only Kafka)$/],
  },
  {
    why: 'A share partition has no state before its first fetch. Kafka lists it once it is assigned, with the start offset -1.',
    lines: [/^DescribeShareGroupOffsets: before the first fetch .*: only Kafka$/],
  },
  {
    why: 'No share group can have an empty ID, and Millrace says so for every request.',
    lines: [/^DescribeShareGroupOffsets: the group "" .*errorCode: 24, Kafka 0$/],
  },
  {
    why: 'A topic that exists is reported with its ID, even if the group has no offsets in it.',
    lines: [/^DeleteShareGroupOffsets: the topic never-shared .*topicId: "some"/],
  },
  {
    why: 'An invalid value of a broker config is INVALID_CONFIG, as it is for a topic config.',
    lines: [/^IncrementalAlterConfigs: broker config: an invalid value .*errorCode: 40, Kafka 42$/],
  },
  // Each pattern for a broker setting requires a value from Millrace, because software that reads one fails on null.
  {
    why: 'These broker settings describe the installation.',
    lines: [/^Broker settings: .configs\[((advertised\.)?listeners|log\.dirs?|log\.segment\.delete\.delay\.ms)\]\.value: "/],
  },
  {
    why: 'These broker settings have other defaults, which docs/generated/broker-configs.md lists.',
    lines: [
      /^Broker settings: .configs\[(broker\.session\.timeout|controller\.quorum\.election\.timeout|replica\.lag\.time\.max)\.ms\]\.value: "/,
      /^Broker settings: .configs\[(group\.(consumer\.)?max\.size|max\.connections|socket\.(receive|send)\.buffer\.bytes)\]\.value: "/,
      /^Broker settings: .configs\[((offsets\.topic|transaction\.state\.log)\.num\.partitions|offsets\.topic\.segment\.bytes)\]\.value: "/,
      /^Broker settings: .configs\[(log\.flush\.interval\.messages|remote\.log\.manager\.task\.interval\.ms)\]\.value: "/,
      /^Broker settings: .configs\[sasl\.(enabled\.mechanisms|server\.max\.receive\.size)\]\.value: "/,
    ],
  },
  {
    why: 'A default for a topic config shows the value in effect. Kafka leaves it null if another setting supplies that value.',
    lines: [/^Broker settings: .configs\[log\.(flush\.interval|retention|roll|roll\.jitter)\.ms\]\.value: "\d+", Kafka null$/],
  },
];
