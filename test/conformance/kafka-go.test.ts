import { testClient } from './client-suite.js';
import { openGoClient } from './go-clients.js';

// Segment's kafka-go, which uses old API versions where it can: JoinGroup v2 and SyncGroup v0.

testClient({
  open: (kafka) => openGoClient('kafkago', kafka),
  codecs: ['none', 'gzip', 'snappy', 'lz4', 'zstd'],
  lacks: ['deleteRecords', 'emptiness', 'idempotence', 'validateOnly'],
  errors: {
    unknownTopic: /Unknown Topic Or Partition/,
    tooLarge: /Message Size Too Large/,
    badConfig: /Invalid Configuration/,
    exists: /Topic Already Exists/,
  },
});
