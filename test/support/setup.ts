// Runs before every test file.

import fc from 'fast-check';
import { testSeed } from './random-runs.js';

fc.configureGlobal({ seed: testSeed });
