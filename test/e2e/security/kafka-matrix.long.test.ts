import { afterAll, describe } from 'vitest';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll } from '../../support/node-process.mjs';
import { requestPaths } from '../../support/request-path.js';
import { testKafkaMatrix } from './kafka-matrix.js';

removeDirectoriesAfterwards();
afterAll(killAll);

describe.each(requestPaths)('on three shards and the %s path', (path) => testKafkaMatrix([], path));
