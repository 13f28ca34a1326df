import { testClient } from './client-suite.js';
import { openPythonClient } from './python-environment.js';
import { testStaticMembers } from './static-members.js';

// confluent-kafka for Python bundles the latest librdkafka, whereas kcat uses the distribution's version.

const open = (kafka: string) => openPythonClient('confluent', kafka);

testClient({
  open,
  codecs: ['none', 'gzip', 'snappy', 'lz4', 'zstd'],
  errors: {
    unknownTopic: /UNKNOWN_TOPIC/,
    tooLarge: /MSG_SIZE_TOO_LARGE/,
    badConfig: /INVALID_CONFIG/,
    exists: /TOPIC_ALREADY_EXISTS/,
  },
});

testStaticMembers(open, /fenced/i);
