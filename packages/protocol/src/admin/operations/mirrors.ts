// Declares the admin API of mirrors, with the schema builders of schema.ts (imported as `is`). A *mirror* copies topics from
// another cluster, its *source*. A `link` keeps a read-only copy with the same offsets, and an `aggregate` produces the records
// again. A *promotion* makes a link's topics writable, so that applications can move to this cluster (the *cut-over*).

import { actions } from '../../security/actions.js';
import { cutOverReasons, ignorableReasons, mirrorModes, mirrorStates, sourceMechanisms } from '../mirror.js';
import * as is from './schema.js';

const pem = is.optional(is.string('PEM text'));

const source = is.named(
  'MirrorSource',
  {
    bootstrap: is.array(is.string(), 'Kafka listeners, as HOST:PORT'),
    ssl: is.optional(is.object({ ca: pem, cert: pem, key: pem }, 'TLS is used if this is present, even if it is empty')),
    sasl: is.optional(
      is.named('SourceLogin', {
        mechanism: is.oneOf(
          sourceMechanisms,
          "OAUTHBEARER and AWS_MSK_IAM need a super user. The latter uses each node's own AWS credentials",
        ),
        username: is.optional(is.string('With OAUTHBEARER, this is the client ID, and the password is its secret')),
        password: is.optional(is.password),
        tokenUrl: is.optional(is.string("For OAUTHBEARER, the provider's token endpoint")),
        scope: is.optional(is.string('For OAUTHBEARER')),
        extensions: is.optional(is.map(is.string(), "For OAUTHBEARER, such as Confluent Cloud's logicalCluster")),
        region: is.optional(is.string('For AWS_MSK_IAM')),
      }),
    ),
    registry: is.optional(
      is.named(
        'SourceRegistry',
        {
          url: is.string('The base URL, such as https://registry-1:8081'),
          ssl: is.optional(is.object({ ca: pem, cert: pem, key: pem })),
          login: is.optional(is.object({ username: is.string(), password: is.password }, 'For HTTP basic authentication')),
        },
        'In link mode, a Confluent-compatible registry whose schemas are copied with their IDs. Needs a super user',
      ),
    ),
  },
  'How to reach the source cluster. Every value is literal: none names a file or a variable of a node',
);

const summary = is.named('MirrorSummary', {
  name: is.string(),
  mode: is.oneOf(mirrorModes),
  state: is.oneOf(mirrorStates),
  bootstrap: is.array(is.string()),
  sourceClusterId: is.string(),
  topics: is.string(),
  partitionsCount: is.integer('The partitions that the mirror should copy. Without pendingCount, the source may have more'),
  pendingCount: is.optional(
    is.integer('The partitions that have no copy yet. Absent unless the source has just listed them all'),
  ),
  stoppedCount: is.integer(),
});

const partition = is.named('MirroredPartition', {
  ...is.topicPartition,
  position: is.optional(is.integer('The source offset that is copied next. Offsets are absent if a leader did not respond')),
  sourceEnd: is.optional(is.integer()),
  lag: is.optional(is.integer()),
  isStopped: is.boolean(),
  isPending: is.boolean('True if the source has the partition, but the mirror has no copy of it yet'),
});

const located = {
  topic: is.optional(is.string()),
  partition: is.optional(is.integer()),
  subject: is.optional(is.string('The schema subject that the message is about')),
  message: is.string(),
};

const obstacle = is.named('CutOverObstacle', {
  reason: is.oneOf(cutOverReasons),
  message: is.string(),
  count: is.integer('The number of findings with this reason'),
  details: is.array(is.object(located), 'At most 10 of the findings, without those that the caller may not see'),
});

const cutOver = is.named(
  'CutOver',
  {
    isSafe: is.boolean('True if there are no obstacles. Anything that could not be checked is an obstacle'),
    obstacles: is.array(obstacle, 'One for each reason that applies'),
    notes: is.array(is.string(), 'What is not checked or cannot be copied, although it does not prevent a cut-over'),
  },
  'Whether applications can move to this cluster now. Absent for an aggregate, and once a promotion has stopped copying',
);

const offset = { ...is.topicPartition, offset: is.integer() };

const problem = is.named('MirrorProblem', {
  kind: is.oneOf(
    ['stopped', 'retrying', 'warning'],
    'stopped needs an operator, retrying may pass by itself, and a warning does not hold up copying',
  ),
  ...located,
});

/** A node may first wait for the source, and then for a failover. */
const timeoutMs = 60_000;
const ofMirror = { parameters: { mirror: is.string('Name of the mirror') }, errors: { 404: 'The mirror does not exist' } };
const change = { ...ofMirror, access: () => [actions.alterCluster], response: summary, timeoutMs };

export const mirrorOperations: is.AdminOperations = {
  listMirrors: {
    route: 'GET /api/v1/mirrors',
    summary: 'List the mirrors into this cluster',
    access: () => [actions.describeCluster],
    response: is.object({ mirrors: is.array(summary) }),
    timeoutMs,
  },
  createMirror: {
    route: 'POST /api/v1/mirrors',
    summary: 'Start mirroring topics from another cluster',
    access: () => [actions.alterCluster],
    body: is.named('MirrorDefinition', {
      name: is.string(),
      mode: is.optional(is.oneOf(mirrorModes, 'How the topics are copied. By default, link')),
      source,
      topics: is.string('A regular expression that matches whole topic names'),
      start: is.optional(
        is.union(
          [is.oneOf(['end']), is.count()],
          'Where the copy of a topic that is not compacted starts: at its end, or at a time in milliseconds since the Unix epoch',
        ),
      ),
      keepMs: is.optional(
        is.count('Limits the retention of the topics that are not compacted. It is also the default start', 1000),
      ),
      groups: is.optional(
        is.string('In link mode, the consumer groups whose offsets are copied. All by default, and none with start or keepMs'),
      ),
      acls: is.optional(
        is.boolean("In link mode, copies the source's ACLs, except those that administer it. Needs a super user"),
      ),
      quotas: is.optional(is.boolean("In link mode, copies the source's client quotas. Needs a super user")),
      directOnly: is.optional(is.boolean('In aggregate mode, leaves out the records that the source has itself mirrored')),
    }),
    response: summary,
    timeoutMs,
  },
  describeMirror: {
    ...ofMirror,
    route: 'GET /api/v1/mirrors/{mirror}',
    summary: "Get a mirror's lag and problems, and whether it is safe to cut over",
    access: () => [actions.describeCluster],
    response: is.named('MirrorStatus', {
      ...summary.properties,
      lag: is.optional(is.integer("The sum over all partitions. Absent unless each one's lag is known")),
      cutOver: is.optional(cutOver),
      partitions: is.array(
        partition,
        'At most 1,000 of the mirrored partitions. Stopped partitions, unknown lag and high lag have priority',
      ),
      problems: is.array(problem, 'At most 100 of the current problems'),
    }),
    timeoutMs,
  },
  planMirrorFailback: {
    ...ofMirror,
    route: 'GET /api/v1/mirrors/{mirror}/failback',
    summary: 'Get the offsets that are needed to go back to the source of a promoted mirror',
    access: () => [actions.describeCluster],
    response: is.named('MirrorFailback', {
      partitions: is.array(is.object(offset), "Each partition's first offset after the promotion"),
      groups: is.array(
        is.object({ groupId: is.string(), ...offset }),
        'The current group offsets, capped at those offsets so that they mean the same at the source',
      ),
    }),
    timeoutMs,
  },
  deleteMirror: { ...change, route: 'DELETE /api/v1/mirrors/{mirror}', summary: 'Delete a mirror, and keep its topics' },
  pauseMirror: { ...change, route: 'POST /api/v1/mirrors/{mirror}/pause', summary: 'Pause a mirror' },
  resumeMirror: {
    ...change,
    route: 'POST /api/v1/mirrors/{mirror}/resume',
    summary: 'Resume a mirror',
    body: is.object({ acceptLoss: is.optional(is.boolean('Lets stopped partitions continue with what the source still has')) }),
  },
  promoteMirror: {
    ...change,
    route: 'POST /api/v1/mirrors/{mirror}/promote',
    summary: "Start making a link's topics writable, as soon as it is safe to cut over",
    body: is.object({
      force: is.optional(is.boolean('Promotes the mirror without waiting for the source cluster')),
      ignore: is.optional(is.array(is.oneOf(ignorableReasons), 'The obstacles that the promotion does not wait for')),
    }),
  },
};
