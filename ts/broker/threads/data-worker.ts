import { parentPort } from 'node:worker_threads';
import { assert } from '@millrace/common/assert';
import { systemClock } from '../clock.js';
import { exitOnFailure } from '../fault.js';
import { DataThread, type DataThreadStart } from './data-thread.js';

// Entry point of a data thread. Only threads.ts starts it.

process.on('uncaughtException', exitOnFailure);

const port = parentPort;
assert(port !== null, 'this file must run as a worker thread of a node');
// The thread starts well before it has any work. Its first message says what it hosts.
port.once('message', (start: DataThreadStart) => new DataThread(start, systemClock(start.time), port));
