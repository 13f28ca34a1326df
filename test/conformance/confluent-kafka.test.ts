import { confluentKafka } from './client-libraries.js';
import { testClient } from './client-suite.js';
import { testStaticMembers } from './static-members.js';

// confluent-kafka for Python bundles the latest librdkafka, whereas kcat uses the distribution's version.

const { open } = confluentKafka;

testClient(confluentKafka);

testStaticMembers(open, /fenced/i);
