// Runs before every test file.

import * as fc from 'fast-check';
import { testSeed } from './random-runs.js';

fc.configureGlobal({ seed: testSeed });
