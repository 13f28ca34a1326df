import { afterAll, describe } from 'vitest';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll } from '../../support/node-process.mjs';
import { testFalseBatches } from './false-batches.js';

// A batch with a valid CRC and false contents is rejected on every path into the log. Nodes have three shards and each
// client writes to several partitions, so most batches cross to another thread.

removeDirectoriesAfterwards();
afterAll(killAll);

describe('with the fast path', () => testFalseBatches([], { Kafka: true, WebSocket: true }));

describe('with the slow path', () => testFalseBatches(['--fast-path', 'false'], { Kafka: false, WebSocket: false }));
