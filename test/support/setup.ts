// Runs before every test file.

import * as fc from 'fast-check';
import { testSeed } from './random-runs.js';
import { watchWorkerEnd } from './worker-end.js';

fc.configureGlobal({ seed: testSeed });
watchWorkerEnd();
