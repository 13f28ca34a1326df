import { describe } from 'vitest';
import { java } from './client-libraries.js';
import { testClient } from './client-suite.js';
import { threeNodes } from './deployments.js';

describe('java on three nodes', () => void testClient(java, threeNodes));
