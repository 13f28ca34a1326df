import { openGoClient } from './go-clients.js';
import { loginSuite } from './login-suite.js';

loginSuite((kafka) => openGoClient('login', kafka));
