import type { ClientUnderTest } from './client-suite.js';
import { openGoClient } from './go-clients.js';
import { openJava } from './java.js';
import { openNodeClient } from './node-clients.js';
import { openPythonClient } from './python-environment.js';

// The client libraries that run the suite in client-suite.ts.

export const java: ClientUnderTest = {
  open: (kafka) => openJava('KafkaClient', kafka),
  codecs: ['none', 'gzip', 'snappy', 'lz4', 'zstd'],
  errors: {
    unknownTopic: /not present in metadata/,
    tooLarge: /RecordTooLargeException/,
    badConfig: /InvalidConfigurationException: .*retention\.ms/,
    exists: /TopicExistsException/,
  },
};

export const kafkajs: ClientUnderTest = {
  open: (kafka) => openNodeClient('kafkajs', kafka),
  codecs: ['none', 'gzip', 'snappy', 'lz4', 'zstd'],
  lacks: ['nullHeaders'],
  errors: {
    unknownTopic: /UNKNOWN_TOPIC_OR_PARTITION/,
    tooLarge: /MESSAGE_TOO_LARGE/,
    badConfig: /INVALID_CONFIG/,
    exists: /it is not new/,
  },
};

/** It requires much newer API versions than kafkajs: Fetch v12, Metadata v9, CreateTopics v7 and FindCoordinator v4. */
export const platformatic: ClientUnderTest = {
  open: (kafka) => openNodeClient('platformatic', kafka),
  // zstd requires a newer Node version.
  codecs: ['none', 'gzip', 'snappy', 'lz4'],
  lacks: ['validateOnly'],
  errors: {
    unknownTopic: /Unknown topic nowhere/,
    tooLarge: /MESSAGE_TOO_LARGE/,
    badConfig: /INVALID_CONFIG/,
    exists: /TOPIC_ALREADY_EXISTS/,
  },
};

/** It bundles the latest librdkafka, whereas kcat uses the distribution's version. */
export const confluentKafka: ClientUnderTest = {
  open: (kafka) => openPythonClient('confluent', kafka),
  codecs: ['none', 'gzip', 'snappy', 'lz4', 'zstd'],
  errors: {
    unknownTopic: /UNKNOWN_TOPIC/,
    tooLarge: /MSG_SIZE_TOO_LARGE/,
    badConfig: /INVALID_CONFIG/,
    exists: /TOPIC_ALREADY_EXISTS/,
  },
};

export const aiokafka: ClientUnderTest = {
  open: (kafka) => openPythonClient('aio', kafka),
  codecs: ['none', 'gzip', 'snappy', 'lz4', 'zstd'],
  lacks: ['deleteGroup'],
  errors: {
    unknownTopic: /UnknownTopicOrPartitionError/,
    tooLarge: /MessageSizeTooLargeError/,
    badConfig: /InvalidConfigurationError/,
    exists: /TopicAlreadyExistsError/,
  },
};

export const kafkaPython: ClientUnderTest = {
  open: (kafka) => openPythonClient('pure', kafka),
  codecs: ['none', 'gzip', 'snappy', 'lz4', 'zstd'],
  lacks: ['nullHeaders'],
  errors: {
    unknownTopic: /KafkaTimeoutError/,
    tooLarge: /MessageSizeTooLargeError/,
    badConfig: /InvalidConfigurationError/,
    exists: /TopicAlreadyExistsError/,
  },
};

/** It uses the highest version of each API that both it and the broker support. */
export const franzGo: ClientUnderTest = {
  open: (kafka) => openGoClient('franz', kafka),
  codecs: ['none', 'gzip', 'snappy', 'lz4', 'zstd'],
  errors: {
    unknownTopic: /UNKNOWN_TOPIC_OR_PARTITION/,
    tooLarge: /MESSAGE_TOO_LARGE/,
    badConfig: /INVALID_CONFIG/,
    exists: /TOPIC_ALREADY_EXISTS/,
  },
};

export const sarama: ClientUnderTest = {
  open: (kafka) => openGoClient('sarama', kafka),
  codecs: ['none', 'gzip', 'snappy', 'lz4', 'zstd'],
  errors: {
    unknownTopic: /does not exist on this broker/,
    tooLarge: /Message was too large/,
    badConfig: /configuration is invalid/i,
    exists: /already exists/,
  },
};

/** It uses old API versions where it can: JoinGroup v2 and SyncGroup v0. */
export const kafkaGo: ClientUnderTest = {
  open: (kafka) => openGoClient('kafkago', kafka),
  codecs: ['none', 'gzip', 'snappy', 'lz4', 'zstd'],
  lacks: ['deleteRecords', 'emptiness', 'idempotence', 'validateOnly'],
  errors: {
    unknownTopic: /Unknown Topic Or Partition/,
    tooLarge: /Message Size Too Large/,
    badConfig: /Invalid Configuration/,
    exists: /Topic Already Exists/,
  },
};
