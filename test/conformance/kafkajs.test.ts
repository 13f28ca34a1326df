import { testClient } from './client-suite.js';
import { openNodeClient } from './node-clients.js';

// kafkajs uses old API versions: Produce v7, Fetch v11, Metadata v6 and JoinGroup v5.

testClient({
  open: (kafka) => openNodeClient('kafkajs', kafka),
  codecs: ['none', 'gzip', 'snappy', 'lz4', 'zstd'],
  lacks: ['nullHeaders'],
  errors: {
    unknownTopic: /UNKNOWN_TOPIC_OR_PARTITION/,
    tooLarge: /MESSAGE_TOO_LARGE/,
    badConfig: /INVALID_CONFIG/,
    exists: /it is not new/,
  },
});
