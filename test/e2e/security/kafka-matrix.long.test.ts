import { afterAll, describe } from 'vitest';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll } from '../../support/node-process.mjs';
import { testKafkaMatrix } from './kafka-matrix.js';

removeDirectoriesAfterwards();
afterAll(killAll);

describe.each(['true', 'false'])('on three shards with --fast-path %s', (value) => testKafkaMatrix(['--fast-path', value]));
