import { platformatic } from './client-libraries.js';
import { testClient } from './client-suite.js';

// @platformatic/kafka requires much newer API versions than kafkajs: Fetch v12, Metadata v9, CreateTopics v7, DeleteTopics v6 and
// FindCoordinator v4.

testClient(platformatic);
