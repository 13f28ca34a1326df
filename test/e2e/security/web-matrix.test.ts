import { afterAll } from 'vitest';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll } from '../../support/node-process.mjs';
import { testWebMatrix } from './web-matrix.js';

removeDirectoriesAfterwards();
afterAll(killAll);

testWebMatrix(['--shards', '3']);
