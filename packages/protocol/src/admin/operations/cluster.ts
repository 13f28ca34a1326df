// The state of the cluster and its nodes, the voters, leader elections, safe stops, draining and scrubbing.

import { actions } from '../../security/actions.js';
import { departures, logLevels, nodeStates } from '../cluster-status.js';
import * as is from './schema.js';
import { partitionStatus, topicSummary } from './topics.js';

const nodeStatus = is.named('NodeStatus', {
  nodeId: is.integer(),
  state: is.oneOf(nodeStates),
  departure: is.optional(is.oneOf(departures, 'Whether the node is being drained or removed. Absent if neither')),
  rack: is.optional(is.string()),
  version: is.string(),
  shards: is.integer(),
  gateway: is.string('The advertised address, as host:port'),
  kafka: is.array(is.string()),
  peer: is.optional(is.string()),
  leaders: is.integer('Partitions that the node leads'),
  replicas: is.integer('Partitions of which the node has a replica, including those that it leads'),
});

const quorumMember = is.named('QuorumMemberStatus', {
  nodeId: is.integer(),
  isVoter: is.boolean('A member that does not vote is a learner'),
  lag: is.integer('Committed metadata entries that the node has not stored'),
  silentMs: is.optional(is.integer('Time since the controller last heard from the node. Absent if it never has')),
});

const voterStatus = is.named(
  'VoterStatus',
  {
    current: is.nodeIds('The nodes that vote now'),
    target: is.nodeIds('The nodes that will vote once the changes that are possible now have completed'),
    count: is.integer('The number of voters that the cluster wants'),
    chosen: is.nodeIds('The voters that an operator has named. Empty if the controller chooses them'),
  },
  'The voters, and how they are chosen',
);

const quorum = is.named(
  'QuorumStatus',
  {
    epoch: is.integer("Raft's term. It increases with each controller election"),
    commitIndex: is.integer(),
    members: is.array(quorumMember),
    voters: voterStatus,
  },
  'The state of the metadata quorum. Absent if there is no controller, or if it did not respond within a second',
);

const clocks = is.named(
  'ClockStatus',
  {
    nodeId: is.integer(),
    isConfirmed: is.boolean("Whether this node knows the cluster's time. Until it does, it expires nothing"),
    skewMs: is.integer("How far this node's system clock is ahead of the cluster's time"),
    skewed: is.array(
      is.object(is.integers('nodeId', 'skewMs')),
      "The nodes whose system clock is further than clock.max.skew.ms from the cluster's time, or else from this node's",
    ),
  },
  "The nodes' clocks, as one node sees them",
);

const driveProblems = is.optional(is.array(is.string(), 'A sentence for each drive that is not online'));

const clusterStatus = is.named(
  'ClusterStatus',
  {
    clusterId: is.string(),
    controllerId: is.integer(
      "The controller's node ID. It is 0 during an election, and while the node cannot reach a majority of the voters",
    ),
    nodes: is.array(nodeStatus, 'All registered nodes, including those that are down'),
    quorum: is.optional(quorum),
    counts: is.object({
      ...is.integers('topics', 'partitions', 'underMinIsr', 'offline'),
      underReplicated: is.integer('As in Kafka, this includes the partitions below their minimum, but not the offline ones'),
      notOnPreferredLeader: is.integer('Partitions that a preferred leader election would move'),
    }),
    unhealthy: is.array(
      is.object({ topic: is.string(), ...partitionStatus, reason: is.optional(is.string()) }),
      'At most 100 of the partitions that are not healthy, worst first. An offline one has a reason',
    ),
    topicSummaries: is.optional(is.array(topicSummary, 'Present if the request has includeTopics')),
    clocks: is.optional(clocks),
    driveProblems,
    linkProblems: is.optional(is.array(is.string(), 'A sentence for each failing link between nodes')),
  },
  'The cluster as one node knows it. Without a controller, this is the last state that the node learned',
);

const nodeReport = is.named('NodeReport', {
  ...is.integers('nodeId', 'uptimeMs', 'shards', 'connections', 'subscriptions', 'dataSize', 'diskFree'),
  clusterId: is.string(),
  version: is.string(),
  nodes: is.array(is.object({ nodeId: is.integer(), state: is.oneOf(nodeStates), gateway: is.string() })),
  isReady: is.boolean(),
  reasons: is.array(is.string(), 'Why the node is not ready'),
  isStarting: is.boolean(),
  isIsolated: is.boolean('Whether the node is cut off from its cluster'),
  offline: is.object(is.integers('partitions', 'coordinators')),
  logLevel: is.oneOf(logLevels),
  driveProblems,
});

const nodeUsage = is.named('NodeUsage', {
  ...is.integers('nodeId', 'diskSize', 'diskFree'),
  diskHeadroom: is.integer('Bytes left before the node rejects produce requests'),
  dataSize: is.integer("Bytes in all the node's replicas"),
  replicationLag: is.integer("Records that the node's followers lack, summed over their partitions"),
});

const connectionUsage = is.named('ConnectionUsage', {
  address: is.string(),
  protocol: is.oneOf(['kafka', 'websocket']),
  principal: is.optional(is.string('A principal, such as User:alice. Absent until the client has logged in')),
  subject: is.optional(is.string("The subject of the client's token, if it has one")),
  client: is.optional(is.string('The name that the client reported, if any')),
  received: is.integer('Bytes received from the client in one second'),
  sent: is.integer('Bytes sent to it'),
  blockedMs: is.integer('How long the client has not read any of its pending output, or 0 if no output is pending'),
});

const damagedReplica = is.named('DamagedReplica', {
  ...is.topicPartition,
  offset: is.optional(is.integer('The first damaged offset. Absent if the whole replica was set aside at startup')),
  file: is.optional(is.string('The file with that offset')),
  state: is.string('What the node is doing about the damage, or why it cannot'),
});

const droppedFile = is.named('DroppedFile', {
  topic: is.string("The topic's name, or its id where the name is not known"),
  partition: is.integer(),
  cause: is.string('truncated, replaced or journal; see docs/operating/repair.md'),
  firstOffset: is.integer(),
  lastOffset: is.optional(is.integer()),
  path: is.string(),
});

const scrubProgress = is.named('ScrubProgress', {
  isRequested: is.boolean('False for the slow scrub that runs in the background'),
  ...is.integers('checkedReplicas', 'totalReplicas', 'checkedBytes'),
});

const scrubStatus = is.named('ScrubStatus', {
  progress: is.optional(scrubProgress),
  completedAt: is.optional(is.integer('When the last scrub completed, in milliseconds since 1970')),
  repairingCount: is.integer('Replicas that are being examined or repaired, without those whose repair is stuck'),
  damagedCount: is.integer('Replicas with damage that has not been repaired yet'),
  damaged: is.array(damagedReplica, 'At most 20 of the damaged replicas'),
  repairedCount: is.integer('Replicas that were repaired or replaced since the node started'),
  droppedCount: is.integer('Files of dropped records'),
  dropped: is.array(droppedFile, 'At most 20 of the files with dropped records'),
});

const scrubs = is.object(
  { nodes: is.array(is.named('NodeScrubStatus', { nodeId: is.integer(), status: is.optional(scrubStatus) })) },
  'Every node. One that did not respond has no status',
);

const stopCheck = is.named('StopCheck', {
  isOk: is.boolean('Whether the nodes can be stopped now. Nothing is reserved, so stop them before you check any others'),
  nodeIds: is.nodeIds('The nodes that would stop'),
  unavailable: is.nodeIds(
    'The other nodes that are down, are stopping, are behind a failing link or did not respond within two seconds',
  ),
  quorum: is.object({
    voters: is.nodeIds(),
    remaining: is.nodeIds('The voters that would still work'),
    required: is.integer('The number of voters that make a majority'),
  }),
  partitionsCount: is.integer('Partitions on these nodes that would have fewer in-sync replicas than their minimum'),
  tooFewReplicasCount: is.integer('Those of them that would have too few even if all their other replicas were in sync'),
  partitions: is.array(
    is.object({
      ...is.topicPartition,
      replicas: is.nodeIds(),
      inSyncReplicas: is.nodeIds(),
      remaining: is.nodeIds('The in-sync replicas that would still work'),
      required: is.integer('min.insync.replicas, or the replication factor if that is lower'),
    }),
    'At most 100 of these partitions, first those with too few replicas',
  ),
});

const logLevel = is.object({ level: is.oneOf(logLevels) });

const departureChange = {
  access: () => [actions.alterCluster],
  parameters: { node: is.count('ID of the node') },
  response: is.object({ nodeId: is.integer() }, "The change is recorded. The cluster's status shows the remaining replicas"),
  status: 202,
} as const;

export const clusterOperations: is.AdminOperations = {
  describeCluster: {
    route: 'GET /api/v1/cluster',
    summary: 'Describe the cluster: its nodes, controller, metadata quorum and unhealthy partitions',
    access: () => [actions.describeCluster],
    isStatus: true,
    parameters: { includeTopics: is.optional(is.boolean('Adds the topics and their partitions to the response')) },
    response: clusterStatus,
    signature: 'adapted',
    undefinedFields: ['quorum', 'quorum.members.silentMs', 'nodes.rack', 'nodes.peer'],
  },
  describeVersions: {
    route: 'GET /api/v1/cluster/versions',
    summary: "Get each node's release and the cluster's metadata version",
    access: () => [actions.describeCluster],
    response: is.named('ClusterVersions', {
      metadataVersion: is.integer('The highest that all nodes accept'),
      nodes: is.array(is.object({ nodeId: is.integer(), version: is.string(), metadataVersionMax: is.integer() })),
      releaseMetadataVersion: is.integer("The highest that the responding node's release has"),
    }),
  },
  describeUsage: {
    route: 'GET /api/v1/cluster/usage',
    summary: 'Get the disk usage and replication lag of each node',
    access: () => [actions.describeCluster],
    response: is.object({ nodes: is.array(nodeUsage) }, 'The nodes that responded within two seconds'),
  },
  describeNode: {
    route: 'GET /api/v1/node',
    summary: 'Get the version, health and load of this node',
    access: () => [actions.describeCluster],
    isStatus: true,
    response: nodeReport,
  },
  listConnections: {
    route: 'GET /api/v1/connections',
    summary: "Sample this node's traffic for one second and list the 20 busiest connections",
    access: () => [actions.describeCluster],
    response: is.object({ connections: is.array(connectionUsage, 'Busiest first') }),
  },
  getLogLevel: {
    route: 'GET /api/v1/node/log-level',
    summary: 'Get the log level of this node',
    access: () => [actions.describeClusterConfigs],
    response: logLevel,
  },
  setLogLevel: {
    route: 'PUT /api/v1/node/log-level',
    summary: 'Set the log level of this node. After a restart, the log-level setting applies again',
    access: () => [actions.alterClusterConfigs],
    body: logLevel,
    response: logLevel,
  },
  electLeaders: {
    route: 'POST /api/v1/cluster/elections',
    summary: 'Elect partition leaders',
    access: () => [actions.alterCluster],
    body: is.object({
      type: is.optional(
        is.oneOf(
          ['preferred', 'unclean'],
          'The type of election, by default preferred. An unclean election gives an offline partition any live replica as leader, and can lose acknowledged records',
        ),
      ),
      partitions: is.optional(
        is.array(
          is.object(is.topicPartition),
          'The partitions that get an election. By default, all that need this type of election',
        ),
      ),
    }),
    response: is.partitionResults,
    signature: 'adapted',
  },
  checkStop: {
    route: 'GET /api/v1/cluster/ok-to-stop',
    summary: 'Check whether stopping some nodes would keep the quorum, and every partition at min.insync.replicas or above',
    access: () => [actions.describeCluster],
    parameters: {
      nodes: is.optional(is.string('IDs of the nodes that would stop, separated by commas')),
      rack: is.optional(is.string('A rack whose nodes would all stop')),
      ignoreTopics: is.optional(is.string('Topics that may become unavailable, separated by commas')),
    },
    isQueryStrict: true,
    response: stopCheck,
    timeoutMs: 30_000,
  },
  chooseVoters: {
    route: 'PUT /api/v1/cluster/voters',
    summary: 'Choose the voters of the metadata quorum, or only their number',
    access: () => [actions.alterCluster],
    body: is.object({
      count: is.optional(
        is.count(
          'The size of the metadata quorum, 3 or 5. The controller chooses that many nodes as voters, spread over the racks',
        ),
      ),
      nodeIds: is.optional(
        is.array(is.count(), 'The three or five nodes that should vote, in place of count', { maxItems: 100 }),
      ),
      force: is.optional(is.boolean('Accepts nodeIds that needlessly put a majority of the voters in one rack')),
    }),
    response: is.object(
      { target: is.nodeIds('The future voters') },
      "The choice is recorded. The cluster's status shows the voters while they change, one at a time",
    ),
    status: 202,
    isRepeatable: true,
  },
  drainNode: {
    ...departureChange,
    route: 'PUT /api/v1/cluster/nodes/{node}/drain',
    summary: 'Move all replicas and leaders off a node, and give it no new ones',
    body: is.object({
      throttle: is.optional(is.number('Bytes per second for each node, or 0 for no limit. The default is rebalance-throttle')),
    }),
    isBodyOptional: true,
    isRepeatable: true,
  },
  undoDrain: {
    ...departureChange,
    route: 'DELETE /api/v1/cluster/nodes/{node}/drain',
    summary: 'Stop draining or removing a node. Replicas that have already moved stay where they are',
    isRepeatable: true,
  },
  removeNode: {
    ...departureChange,
    route: 'DELETE /api/v1/cluster/nodes/{node}',
    summary: 'Remove a drained or dead node for good, once its replicas have been rebuilt on other nodes',
  },
  describeScrub: {
    route: 'GET /api/v1/cluster/scrub',
    summary: "Get the progress of each node's scrub, its damaged replicas and its files of dropped records",
    access: () => [actions.describeCluster],
    response: scrubs,
  },
  startScrub: {
    route: 'POST /api/v1/cluster/scrub',
    summary: 'Start a scrub on every node. One that is running starts over',
    access: () => [actions.alterCluster],
    response: scrubs,
    isRepeatable: true,
  },
};
