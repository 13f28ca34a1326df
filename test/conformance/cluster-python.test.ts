import { describe } from 'vitest';
import { aiokafka, confluentKafka, kafkaPython } from './client-libraries.js';
import { testClient } from './client-suite.js';
import { threeNodes } from './deployments.js';

describe('confluent-kafka on three nodes', () => void testClient(confluentKafka, threeNodes));
describe('aiokafka on three nodes', () => void testClient(aiokafka, threeNodes));
describe('kafka-python on three nodes', () => void testClient(kafkaPython, threeNodes));
