// The health verdict, and the last day of the main figures and events, for the cluster, a topic or a group.

import { actions } from '../../security/actions.js';
import { driveStates } from '../cluster-status.js';
import { severities, verdicts } from '../health.js';
import { historyDurationMaxMs, historyEventKinds, historyGapReasons, historyPointsMax } from '../history.js';
import * as is from './schema.js';

const figure = (description: string) => is.optional(is.number(description));

const point = is.named(
  'HistoryPoint',
  {
    timeMs: is.integer('The start of the step'),
    receivedRate: figure('Bytes per second received from Kafka and WebSocket clients'),
    sentRate: figure('Bytes per second sent to those clients'),
    produceP50Ms: figure("The median latency of all nodes' produce requests"),
    produceP99Ms: figure('The 99th percentile of that latency'),
    lagRecords: figure('The average lag in records, summed over groups and topics'),
    lagMs: figure('The highest age of a record that a group had not consumed'),
    headroomSize: figure('The fewest bytes that a drive had left before it rejects produce requests'),
    appendedRate: figure("Bytes per second appended to a topic's replicas. Every replica counts"),
  },
  'The figures of one step. A figure that is not known is absent',
);

const gap = is.named(
  'HistoryGap',
  { ...is.integers('nodeId', 'fromMs', 'toMs'), reason: is.oneOf(historyGapReasons) },
  'A period in which the figures leave out a node. With partial-figures they leave it out for a part of each step, and with partial-lag they leave out some of its groups',
);

const event = is.named('HistoryEvent', {
  timeMs: is.integer(),
  kind: is.oneOf(historyEventKinds),
  nodeId: is.optional(is.integer()),
  topic: is.optional(is.string()),
  groupId: is.optional(is.string()),
  isNew: is.optional(is.boolean('Whether the node started for the first time')),
  hasCrashed: is.optional(is.boolean("Whether the node's previous run ended without a clean stop. Only that node knows this")),
  movedCount: is.optional(is.integer('Partitions that got a new leader')),
  offlineCount: is.optional(is.integer('Partitions that lost their leader and got no other')),
  names: is.optional(is.array(is.string(), 'The names of at most 10 changed configs, if the principal may describe them')),
  namesCount: is.optional(is.integer('The number of changed configs')),
});

const history = {
  ...is.integers('fromMs', 'toMs', 'stepMs'),
  oldestMs: is.optional(is.integer('The time of the oldest figures of any node. Absent if there are none yet')),
  points: is.array(point, 'One point for each step, oldest first'),
  gaps: is.array(gap),
  events: is.array(event, 'The events that the principal may see, oldest first'),
  eventsDroppedUntilMs: is.optional(is.integer('There were too many events to keep, so some before this time may be missing')),
};

const driveForecast = is.named('DriveForecast', {
  ...is.integers('nodeId', 'totalSize', 'freeSize'),
  path: is.string(),
  state: is.oneOf(driveStates),
  problem: is.optional(is.string('What is wrong with the drive')),
  headroomSize: is.integer('Bytes left before the drive rejects produce requests'),
  trendMs: is.integer('The period that the forecast is based on, which is at most the last six hours'),
  fullInMs: is.optional(is.integer('The time until the headroom is used up. Absent if the drive is not filling')),
});

const range = {
  toMs: is.optional(is.count('The end of the period, in milliseconds since 1970. The default is now')),
  durationMs: is.optional(is.between(1000, historyDurationMaxMs, 'The length of the period. The default is one hour')),
  points: is.optional(is.between(1, historyPointsMax, 'Limits the number of steps. Aligning them may add one')),
};

const subjectHistory = is.named('History', history);

const problem = is.named('HealthProblem', {
  alert: is.string('The name of the alert and of its runbook, such as MillraceUnderMinIsr'),
  severity: is.oneOf(
    severities,
    'critical if clients fail or wait, and warning if they are at risk. A notice does not count yet',
  ),
  summary: is.string(),
  details: is.optional(is.string('Absent if the principal may not describe the group or topic')),
  sinceMs: is.integer('When a running node first saw the problem'),
  nodeId: is.optional(is.integer()),
  drive: is.optional(is.string()),
  group: is.optional(is.string()),
  topic: is.optional(is.string()),
  reason: is.optional(is.string()),
});

const consumerLag = is.named('ConsumerLag', {
  group: is.string(),
  topic: is.string(),
  hasMembers: is.boolean(),
  lagRecords: is.integer(),
  lagMs: is.integer('The age of the oldest record in the lag, which is at this partition and offset'),
  partition: is.integer(),
  offset: is.integer(),
  committedAtMs: figure('When the group last committed in that partition. Absent if it never has, and for a queue'),
  hasNoCommit: is.optional(is.boolean('The lag then counts from where the partition ended when the group was first seen')),
  limitMs: is.optional(is.integer('The group config lag.max.ms')),
  lostRecords: is.optional(is.integer('Records that were deleted before the group had committed them')),
});

const nodeLoad = is.named('NodeLoad', {
  nodeId: is.integer(),
  coresBusy: is.number("The utilization of the node's cores by all programs, from 0 to 1"),
  threadBusy: is.number('The utilization of its busiest data thread'),
  memory: is.object({
    residentSize: is.integer(),
    limitSize: is.integer('The memory of the host, or the limit of its cgroup'),
    uses: is.array(is.object({ name: is.string(), size: is.integer() }), 'Estimates that add up to residentSize'),
  }),
  drives: is.array(
    is.object({
      path: is.string(),
      syncMeanMs: figure('The mean time of a synced journal write in the last 30 seconds. Absent if there was none'),
    }),
  ),
});

export const historyOperations: is.AdminOperations = {
  describeHealth: {
    route: 'GET /api/v1/cluster/health',
    summary: "Ask every node for its problems, and get the cluster's health verdict",
    access: () => [actions.describeCluster],
    isStatus: true,
    response: is.named('ClusterHealth', {
      verdict: is.oneOf(
        verdicts,
        'unhealthy with a critical problem, degraded with a warning, and unknown on a node that is starting',
      ),
      problems: is.array(problem, 'The most serious first'),
      nodes: is.array(nodeLoad, 'The nodes that responded'),
      consumers: is.array(consumerLag, 'Up to 20 groups that are more than 10 s behind. They do not change the verdict'),
    }),
  },
  describeHistory: {
    route: 'GET /api/v1/cluster/history',
    summary: "Get the cluster's throughput, latency, lag, disk space and events for a period of the last day",
    access: () => [actions.describeCluster],
    parameters: { ...range, node: is.optional(is.count('Returns the figures of only this node')) },
    isQueryStrict: true,
    isStatus: true,
    response: is.named('ClusterHistory', {
      ...history,
      worstGroup: is.optional(
        is.object({ groupId: is.string(), lagRecords: is.number() }, 'The group that had the most lag in the period'),
      ),
      drives: is.array(driveForecast, 'The present state of the drives of the nodes that responded'),
    }),
  },
  describeTopicHistory: {
    route: 'GET /api/v1/topics/{topic}/history',
    summary: "Get a topic's rate of appends for a period of the last day",
    access: ({ topic = '' }) => [actions.describeTopic(topic)],
    parameters: { topic: is.topicName, ...range },
    response: subjectHistory,
  },
  describeGroupHistory: {
    route: 'GET /api/v1/groups/{group}/history',
    summary: "Get a group's lag, summed over all its topics, for a period of the last day",
    access: ({ group = '' }) => [actions.describeGroup(group)],
    parameters: { group: is.string('Group id'), ...range },
    response: subjectHistory,
  },
};
