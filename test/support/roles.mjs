// Assigns roles as a controller would, for a test that runs stores without one. The store is node 1.

/** @typedef {import('../../ts/native/log.js').LogStore} LogStore */

const thisNode = 1;

/**
 * @param {LogStore} store
 * @param {number} handle
 * @param {number} leader
 * @param {number} leaderEpoch
 * @param {number} uncleanEpoch
 */
function assign(store, handle, leader, leaderEpoch, uncleanEpoch) {
  // A second replica would make the store write a checkpoint, after which its journal no longer holds what the test did.
  const replicas = [leader];
  const epochs = { leaderEpoch, partitionEpoch: leaderEpoch, uncleanEpoch };
  return store.setRole(handle, thisNode, {
    leader,
    ...epochs,
    replicas,
    isr: replicas,
    elr: [],
    lastKnownElr: [],
    minInSyncReplicas: 1,
  });
}

/** @param {LogStore} store @param {number} handle */
function nextEpoch(store, handle) {
  return Math.max(0, store.partition(handle)?.leaderEpoch ?? 0) + 1;
}

/**
 * Makes the store the partition's only replica and its leader, by default in a new epoch. The first is 1.
 * @param {LogStore} store
 * @param {number} handle
 */
export function lead(store, handle, leaderEpoch = nextEpoch(store, handle)) {
  return assign(store, handle, thisNode, leaderEpoch, -1);
}

/**
 * Makes the store follow another node after an unclean election, so that it may truncate committed records.
 * @param {LogStore} store
 * @param {number} handle
 */
export function follow(store, handle, leaderEpoch = nextEpoch(store, handle)) {
  return assign(store, handle, thisNode + 1, leaderEpoch, leaderEpoch);
}
