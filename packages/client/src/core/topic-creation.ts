// Creating a topic as it is declared, and comparing an existing topic with its declaration.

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

/** A declared topic is created as it is declared, because the node's defaults would let its rows expire. */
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

/** The configs that decide which records a topic keeps, each with the part of its value that matters. The others are tuning. */
const meanings: Readonly<Record<string, (value: string) => unknown>> = {
  'key.partitioner': (value) => value.trim(),
  'cleanup.policy': (value) => value.includes('compact') && `compact ${value.includes('delete')}`,
  'key.ttl.ms': (value) => Number(value) > 0,
};

/** Says how an existing topic contradicts `wanted`. Its kind stands in for the configs that this client may not see. */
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
