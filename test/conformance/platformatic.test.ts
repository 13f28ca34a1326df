import { testClient } from './client-suite.js';
import { openNodeClient } from './node-clients.js';

// @platformatic/kafka requires much newer API versions than kafkajs: Fetch v12, Metadata v9, CreateTopics v7, DeleteTopics v6 and FindCoordinator v4.

testClient({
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
});
