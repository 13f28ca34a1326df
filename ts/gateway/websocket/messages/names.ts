import type { BodyName } from '../session.js';

/** Every request type except Hello, which the session handles. */
export type RequestName = Exclude<BodyName, 'hello'>;

const names: { readonly [Name in RequestName]: Name } = {
  ping: 'ping',
  refreshLogin: 'refreshLogin',
  produce: 'produce',
  allocateProducer: 'allocateProducer',
  importBatches: 'importBatches',
  listOpenTransactions: 'listOpenTransactions',
  subscribe: 'subscribe',
  unsubscribe: 'unsubscribe',
  credit: 'credit',
  openTable: 'openTable',
  syncTable: 'syncTable',
  fetch: 'fetch',
  getRecord: 'getRecord',
  writeRecord: 'writeRecord',
  history: 'history',
  listOffsets: 'listOffsets',
  deleteRecords: 'deleteRecords',
  admin: 'admin',
  metadata: 'metadata',
  createTopic: 'createTopic',
  describeTopic: 'describeTopic',
  initTransactions: 'initTransactions',
  sendOffsets: 'sendOffsets',
  endTransaction: 'endTransaction',
  fetchOffsets: 'fetchOffsets',
  joinGroup: 'joinGroup',
  groupHeartbeat: 'groupHeartbeat',
  leaveGroup: 'leaveGroup',
  commitOffsets: 'commitOffsets',
  commitProgress: 'commitProgress',
  findServer: 'findServer',
  joinQueue: 'joinQueue',
  acquire: 'acquire',
  acknowledge: 'acknowledge',
  queueHeartbeat: 'queueHeartbeat',
  leaveQueue: 'leaveQueue',
};

/** Kept separate from the handlers, so that the cluster thread can allocate the request counters without loading them. */
export const requestNames: readonly RequestName[] = Object.values(names);
