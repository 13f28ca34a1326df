import { kafkaGo } from './client-libraries.js';
import { testClient } from './client-suite.js';

// Segment's kafka-go, which uses old API versions where it can: JoinGroup v2 and SyncGroup v0.

testClient(kafkaGo);
