import { actions } from '../../security/actions.js';
import { mirrorModes, mirrorStates, sourceMechanisms } from '../mirror.js';
import * as is from './schema.js';

const pem = is.optional(is.string('PEM text'));

const source = is.named(
  'MirrorSource',
  {
    bootstrap: is.array(is.string(), 'Kafka listeners, as HOST:PORT'),
    ssl: is.optional(is.object({ ca: pem, cert: pem, key: pem }, 'TLS is used if this is present, even if it is empty')),
    sasl: is.optional(
      is.named('SourceLogin', { mechanism: is.oneOf(sourceMechanisms), username: is.string(), password: is.password }),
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
  ...is.integers('partitionsCount', 'stoppedCount'),
});

const partition = is.named('MirroredPartition', {
  ...is.topicPartition,
  position: is.optional(is.integer('The source offset that is copied next. Offsets are absent if a leader did not respond')),
  sourceEnd: is.optional(is.integer()),
  lag: is.optional(is.integer()),
  isStopped: is.boolean(),
});

const problem = is.named('MirrorProblem', {
  kind: is.oneOf(
    ['stopped', 'retrying', 'warning'],
    'stopped needs an operator, retrying may pass by itself, and a warning does not hold up copying',
  ),
  topic: is.optional(is.string()),
  partition: is.optional(is.integer()),
  message: is.string(),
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
      groups: is.optional(is.string('In link mode, the consumer groups whose offsets are copied. All by default')),
      directOnly: is.optional(is.boolean('In aggregate mode, leaves out the records that the source has itself mirrored')),
    }),
    response: summary,
    timeoutMs,
  },
  describeMirror: {
    ...ofMirror,
    route: 'GET /api/v1/mirrors/{mirror}',
    summary: "Get a mirror's lag and problems",
    access: () => [actions.describeCluster],
    response: is.named('MirrorStatus', {
      ...summary.properties,
      lag: is.optional(is.integer("The sum over all partitions. Absent unless each one's lag is known")),
      partitions: is.array(
        partition,
        'At most 1,000 of the mirrored partitions. Stopped partitions and those with the most lag have priority',
      ),
      problems: is.array(problem, 'At most 100 of the current problems'),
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
    summary: "Start making a link's topics writable",
    body: is.object({ force: is.optional(is.boolean('Promotes the mirror without waiting for the source cluster')) }),
  },
};
