import { kafkaPython } from './client-libraries.js';
import { testClient } from './client-suite.js';

testClient(kafkaPython);
