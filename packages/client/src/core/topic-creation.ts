// Creates a topic on first use, and checks that an existing topic is what the application expects. Producers, `update`,
// `schedule`, queues and the admin client use it.
//
// An application names a topic by a string or by a *declaration*: the result of `defineTopic`, which also has the settings to
// create the topic with. One of those is the *kind*, a preset of configs (topic-kinds.ts in the protocol package). A topic of the
// kind `state` is compacted, and has `key.partitioner=murmur2`, which ties each key to one partition. It cannot gain partitions.
//
// Say `carts` is declared as a state topic, but already exists with `cleanup.policy=delete`. Retention would silently delete the
// carts. `contradiction` returns an error that names the difference and the remedy.

import type { TopicDescription as WireTopic } from '@millrace/protocol/proto/generated/messages';
import { configsOfKind, kindOfConfigs } from '@millrace/protocol/topic-kinds';
import type { Context } from './context.js';
import type { TopicDescription } from './descriptions.js';
import { errorForName, type MillraceError } from './errors.js';
import { isDeclared, type Topic, type TopicSettings, withNames } from './topic.js';

/** The request that creates a topic. The options override those of a declaration. */
export function newTopicOf(topic: Topic, options: TopicSettings = {}) {
  const declared: TopicSettings = isDeclared(topic) ? topic : {};
  const { kind = declared.kind, partitions = declared.partitions, replicationFactor = declared.replicationFactor } = options;
  const own = { ...declared.configs, ...options.configs };
  // A count of 0 stands for the default.
  const counts = { partitions: partitions || undefined, replicationFactor: replicationFactor || undefined };
  return { name: withNames(topic), ...counts, configs: kind === undefined ? own : configsOfKind(kind, own) };
}

/**
 * Returns a topic's description, and creates the topic if it is missing. For a plain name, the metadata request asks the node to
 * create it with the defaults. A declared topic needs a request with its own settings, because the default retention would delete
 * the values of a state topic.
 */
export async function findOrCreate({ connection, recentTopics }: Context, wanted: Topic, timeoutMs: number): Promise<WireTopic> {
  const name = withNames(wanted);
  const createMissing = !isDeclared(wanted);
  const { topics } = await connection.call({ metadata: { topics: [name], createMissing } }, 'metadata', timeoutMs);
  let topic = topics.find((one) => one.name === name);
  if (topic === undefined && !createMissing) {
    const createTopic = { ...newTopicOf(wanted), isAutomatic: true };
    const created = await connection.call({ createTopic }, 'createTopic', timeoutMs).catch((error: MillraceError) => {
      // Another client was faster, and the next attempt finds its topic.
      if (error.code !== 'topic-exists') throw error;
    });
    recentTopics.add(name);
    topic = created?.topic ?? undefined;
  }
  if (topic === undefined || topic.partitions.length === 0) throw errorForName('unknown-topic', `topic '${name}' does not exist`);
  return topic;
}

/**
 * The configs that decide which records a topic keeps. Each function reduces a value to the part that must match: for
 * `key.ttl.ms`, only whether keys expire at all. All other configs are tuning, and may differ from the declaration.
 */
const meanings: Readonly<Record<string, (value: string) => unknown>> = {
  'key.partitioner': (value) => value.trim(),
  'cleanup.policy': (value) => value.includes('compact') && `compact ${value.includes('delete')}`,
  'key.ttl.ms': (value) => Number(value) > 0,
};

/**
 * Returns an error that says how an existing topic differs from `wanted`, or undefined if it fits. `visible` has the topic's
 * configs that this client is allowed to read. The others are inferred from the topic's kind.
 */
export function contradiction(
  wanted: ReturnType<typeof newTopicOf>,
  { name, kind, partitions }: TopicDescription,
  visible: readonly { readonly name: string; readonly value: string }[] = [],
): MillraceError | undefined {
  const implied = {
    'key.partitioner': 'any',
    ...(kind === kindOfConfigs(wanted.configs) ? wanted.configs : configsOfKind(kind)),
  };
  const actual: Readonly<Record<string, string>> = {
    ...implied,
    ...Object.fromEntries(visible.map((each) => [each.name, each.value])),
  };
  const error = (found: string, declared: string, flags: string | false) => {
    const remedy = flags ? `run: millrace topic alter ${name} ${flags}` : `use another name, or delete the topic and its records`;
    const message = `topic '${name}' (kind ${kind}) has ${found}, but is declared with ${declared}`;
    return errorForName('invalid-config', `${message}; change the declaration, or ${remedy}`);
  };
  for (const [config, meaningOf] of Object.entries(meanings)) {
    const [declared, found] = [wanted.configs[config], actual[config]];
    if (declared === undefined || found === undefined || meaningOf(declared) === meaningOf(found)) continue;
    // Only a topic with one partition can become a state topic, and a state topic must stay compacted.
    const canAlter =
      config === 'key.partitioner' ? partitions.length === 1 : kind !== 'state' || 'key.partitioner' in wanted.configs;
    const flags = Object.entries(wanted.configs).map((pair) => `--config ${pair.join('=')}`);
    return error(`${config}=${found}`, `${config}=${declared}`, canAlter && flags.join(' '));
  }
  const count = wanted.partitions ?? 0;
  if (count <= partitions.length) return undefined;
  return error(`partitions=${partitions.length}`, `partitions=${count}`, kind !== 'state' && `--partitions ${count}`);
}
