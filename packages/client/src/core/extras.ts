import { connectedAdmin } from './admin.js';
import { Consumer } from './consumer/consumer.js';
import { fetchOnce } from './consumer/fetch.js';
import { getRecord } from './consumer/get.js';
import { readPartition } from './consumer/range.js';
import { GroupConsumer } from './group/group-consumer.js';
import { Queue } from './queue/queue.js';
import { Caller } from './request/caller.js';
import { RequestServer } from './request/server.js';
import { TransactionalProducer } from './transaction/transactional-producer.js';

const factoryOf =
  <Arguments extends unknown[], T>(type: new (...args: Arguments) => T) =>
  (...args: Arguments) =>
    new type(...args);

/**
 * Everything but the connection, plain producers and tables. `Client` gets these from its runtime and imports
 * only their types, so that a page can load them on demand.
 */
export const extras = {
  admin: connectedAdmin,
  caller: factoryOf(Caller),
  consumer: factoryOf(Consumer),
  groupConsumer: factoryOf(GroupConsumer),
  queue: factoryOf(Queue),
  server: factoryOf(RequestServer),
  transactionalProducer: factoryOf(TransactionalProducer),
  fetchOnce,
  getRecord,
  readPartition,
};

export type Extras = typeof extras;
