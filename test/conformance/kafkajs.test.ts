import { kafkajs } from './client-libraries.js';
import { testClient } from './client-suite.js';

// kafkajs uses old API versions: Produce v7, Fetch v11, Metadata v6 and JoinGroup v5.

testClient(kafkajs);
