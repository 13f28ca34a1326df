// Plans that are written by hand, because few seeds would reach their situations. simulation.test.ts runs them all, and a campaign
// with `--workload` starts with those that have its workload.
import { planCluster, remoteNodeId } from './plan.mjs';

/** @typedef {import('./plan.mjs').Plan} Plan */
/** @typedef {import('./plan.mjs').Fault} Fault */

const base = planCluster(2062);
const smallNode = () => ({ shardsCount: 1, drivesCount: 1 });

/** @param {Fault['kind']} kind @param {number} victim @param {number} atMs @param {number} forMs @returns {Fault} */
const fault = (kind, victim, atMs, forMs, choice = 1) => ({ kind, victim, atMs, forMs, choice });

/** @param {Fault[]} faults */
const episodeOf = (...faults) => ({ faults, startsHealthy: true });

/** @type {Plan['load']} */
const lightLoad = { ...base.load, pauseMs: 1000, largeShare: 0, transactorsCount: 0, hasSingleNodeReaders: false, workloads: [] };

/** Small nodes and a light load on the log. @param {Plan['load']['workloads']} workloads @param {Plan['episodes']} episodes @returns {Plan} */
function lightPlan(workloads, episodes, hasSingleNodeReaders = false) {
  return { ...base, nodes: base.nodes.map(smallNode), load: { ...lightLoad, hasSingleNodeReaders, workloads }, episodes };
}

const elections = [4000, 5000, 6000].map((atMs) => fault('elect', 1, atMs, 1, 47_514));

/** @satisfies {Record<string, Plan>} */
export const directedPlans = {
  lateRequests: lightPlan(
    ['schedule', 'changes'],
    [
      episodeOf(fault('late-bytes', 2, 500, 14_000, 7919)),
      episodeOf(fault('late-bytes', 1, 500, 14_000, 7919)),
      episodeOf(fault('late-bytes', 3, 500, 14_000, 15_838)),
      episodeOf(fault('start-ahead', 1, 500, 14_000)),
    ],
  ),
  liveTables: {
    ...lightPlan(
      ['requests'],
      [
        episodeOf(fault('isolate-peers', 3, 500, 5000), fault('pause', 3, 1900, 3000)),
        { ...episodeOf(fault('restart', 1, 100, 1500), ...elections), lasting: fault('hang', 1, 1000, 1) },
        episodeOf(fault('start-ahead', 1, 100, 1000)),
      ],
      true,
    ),
    // With four nodes, writes go on while a node without a replica is cut off.
    nodes: Array.from({ length: 4 }, smallNode),
  },
  // Each node is frozen until others lead its partitions. It then resumes with `get` requests waiting, and must not answer
  // them from its outdated log.
  staleLeaders: {
    ...lightPlan(
      ['updates'],
      [1, 2, 3].map((node) => episodeOf(fault('pause', node, 500, 6000))),
      true,
    ),
    // With this seed, the topic that is read by key is a state topic.
    seed: 2060,
  },
  // A delayed EndTxn arrives during the producer's next transaction, which a slow network keeps open for longer. The last
  // argument of the fault is its seed, and 87_109 makes it delay the requests to all nodes.
  lateCommits: {
    ...lightPlan([], Array(6).fill(episodeOf(fault('late-bytes', 1, 500, 5000, 87_109)))),
    // With this seed, the transactor uses the classic Kafka protocol.
    seed: 2061,
    network: { ...base.network, latencyMs: 20 },
    load: { ...lightLoad, transactorsCount: 1, transactionPauseMs: 0 },
  },
  // The choice 32 makes half of the PUTs late.
  backups: lightPlan(['backups'], [episodeOf(fault('bucket-errors', 1, 6000, 5000, 32), fault('kill', 1, 8000, 8000))]),
  // Many backups on a slow network, so that some end between a transaction's commit markers. With the plan's seed, all backups
  // are kept until the final restores. The harmless election at 40 s only sets the length of the run.
  tornBackups: {
    ...lightPlan(['backups'], [episodeOf(fault('elect', 1, 40_000, 1, 47_514))]),
    network: { ...base.network, latencyMs: 5 },
  },
  mirrors: lightPlan(
    ['schemas', 'mirror-in'],
    [episodeOf(fault('kill', 1, 500, 3000), fault('restart', remoteNodeId, 2000, 3000), fault('isolate-peers', 2, 5000, 3000))],
  ),
  access: {
    ...lightPlan(['access'], [episodeOf(fault('isolate-peers', 2, 500, 15_000)), episodeOf(fault('kill-all', 2, 500, 2000))]),
    security: { isolationMsMax: 5000 },
  },
};
