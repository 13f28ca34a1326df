import { describe } from 'vitest';
import { kafkajs, platformatic } from './client-libraries.js';
import { testClient } from './client-suite.js';
import { threeNodes } from './deployments.js';

describe('kafkajs on three nodes', () => void testClient(kafkajs, threeNodes));
describe('platformatic on three nodes', () => void testClient(platformatic, threeNodes));
