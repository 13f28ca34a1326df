import type { BodyName } from '../session.js';

/** Every request type except Hello, which the session handles. */
export type RequestName = Exclude<BodyName, 'hello'>;

const names: { readonly [Name in RequestName]: Name } = {
  ping: 'ping',
  refreshLogin: 'refreshLogin',
  issueToken: 'issueToken',
  produce: 'produce',
  allocateProducer: 'allocateProducer',
  subscribe: 'subscribe',
  unsubscribe: 'unsubscribe',
  credit: 'credit',
  fetch: 'fetch',
  listOffsets: 'listOffsets',
  metadata: 'metadata',
  createTopic: 'createTopic',
  deleteTopic: 'deleteTopic',
  addPartitions: 'addPartitions',
  alterTopic: 'alterTopic',
  describeTopic: 'describeTopic',
  describeNode: 'describeNode',
  describeCluster: 'describeCluster',
  electLeaders: 'electLeaders',
  initTransactions: 'initTransactions',
  sendOffsets: 'sendOffsets',
  endTransaction: 'endTransaction',
  fetchOffsets: 'fetchOffsets',
  listTransactions: 'listTransactions',
  describeTransaction: 'describeTransaction',
  abortTransaction: 'abortTransaction',
  joinGroup: 'joinGroup',
  groupHeartbeat: 'groupHeartbeat',
  leaveGroup: 'leaveGroup',
  commitOffsets: 'commitOffsets',
  listGroups: 'listGroups',
  describeGroup: 'describeGroup',
  resetGroupOffsets: 'resetGroupOffsets',
  deleteGroup: 'deleteGroup',
  joinQueue: 'joinQueue',
  acquire: 'acquire',
  acknowledge: 'acknowledge',
  leaveQueue: 'leaveQueue',
};

/** Kept separate from the handlers, so that the cluster thread can allocate the request counters without loading them. */
export const requestNames: readonly RequestName[] = Object.values(names);
