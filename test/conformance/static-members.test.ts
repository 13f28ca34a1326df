import { describe } from 'vitest';
import { removeDirectoriesAfterwards } from '../support/directory.js';
import { confluentKafka, java } from './client-libraries.js';
import { testStaticMembers } from './static-members.js';

removeDirectoriesAfterwards();

describe('java', () => testStaticMembers(java.open, /FencedInstanceIdException/));

describe('confluent-kafka', () => testStaticMembers(confluentKafka.open, /fenced/i));
