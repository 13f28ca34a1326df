import { sarama } from './client-libraries.js';
import { testClient } from './client-suite.js';

testClient(sarama);
