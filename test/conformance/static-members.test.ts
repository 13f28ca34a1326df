import { removeDirectoriesAfterwards } from '../support/directory.js';
import { openJava } from './java.js';
import { testStaticMembers } from './static-members.js';

// Static membership with the Java consumer. librdkafka is covered in confluent-kafka.test.ts. This is separate from
// java.test.ts because that file already determines how long a test run takes.

removeDirectoriesAfterwards();

testStaticMembers((kafka) => openJava('KafkaClient', kafka), /FencedInstanceIdException/);
