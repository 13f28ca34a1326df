import { afterAll, describe } from 'vitest';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll } from '../../support/node-process.mjs';
import { requestPaths } from '../../support/request-path.js';
import { testFalseBatches } from './false-batches.js';

// A batch with a valid CRC and false contents is rejected on every path into the log. Nodes have three shards and each
// client writes to several partitions, so most batches cross to another thread.

removeDirectoriesAfterwards();
afterAll(killAll);

describe.each(requestPaths)('with the %s path', testFalseBatches);
