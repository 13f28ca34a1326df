import { describe } from 'vitest';
import { franzGo, kafkaGo, sarama } from './client-libraries.js';
import { testClient } from './client-suite.js';
import { threeNodes } from './deployments.js';

describe('franz-go on three nodes', () => void testClient(franzGo, threeNodes));
describe('sarama on three nodes', () => void testClient(sarama, threeNodes));
describe('kafka-go on three nodes', () => void testClient(kafkaGo, threeNodes));
