import { loginSuite } from './login-suite.js';
import { openNodeClient } from './node-clients.js';

loginSuite((kafka) => openNodeClient('kafkajs-login', kafka));
