import { loginSuite } from './login-suite.js';
import { openPythonClient } from './python-environment.js';

loginSuite((kafka) => openPythonClient('login', kafka));
