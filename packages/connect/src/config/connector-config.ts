// Turns the strings of a connector's configuration into what its tasks run. Validation and task startup use the same code.

import { type ConfigOf, type Fields, field, type RawConfig } from '../api/config.js';
import type { Logger } from '../api/connector.js';
import type { SinkConnector } from '../api/sink.js';
import type { SourceConnector } from '../api/source.js';
import type { Predicate, Transform } from '../api/transform.js';
import { isWorkerTopic } from '../control/status.js';
import type { Converter } from '../converters/converter.js';
import { messageOf, NotGrantedError } from '../errors.js';
import type { AccessPolicy } from '../security/access.js';
import type { ClusterAddress } from '../security/node-api.js';
import type { OwnerPermissions } from '../security/permissions.js';
import { chainOf, type TransformStep } from '../transforms/chain.js';
import { updatingEncodings } from '../transforms/encodings-header.js';
import { commonSettings, sinkSettings, sourceSettings } from './common-settings.js';
import { ConfigReader } from './config-reader.js';
import type { PluginKind, PluginOf, Plugins } from './plugins.js';
import { redactingLogger, Secrets } from './secrets.js';

/** What one connector's configuration is parsed and checked against. */
export interface ConfigEnvironment {
  readonly group: string;
  readonly plugins: Plugins;
  readonly access: AccessPolicy;
  readonly permissions: OwnerPermissions;
  readonly cluster: ClusterAddress;
  readonly log: Logger;
}

interface SharedConfig {
  readonly common: ConfigOf<typeof commonSettings>;
  /** The settings that the connector itself declares. */
  readonly own: ConfigOf<Fields>;
  readonly keyConverter: Converter;
  readonly valueConverter: Converter;
  readonly transform: Transform;
  /** The topic for bad records. It is undefined if a bad record fails the task. */
  readonly deadLetterTopic: string | undefined;
  readonly secrets: Secrets;
}

interface SourcePart {
  readonly connector: SourceConnector;
  readonly source: ConfigOf<typeof sourceSettings>;
}

interface SinkPart {
  readonly connector: SinkConnector;
  readonly sink: ConfigOf<typeof sinkSettings>;
}

export type SourceConfig = SharedConfig & SourcePart;
export type SinkConfig = SharedConfig & SinkPart;
export type ConnectorConfig = SourceConfig | SinkConfig;

const conditionSettings = {
  predicate: field.optional(field.string('The predicate that selects the records for this transform.')),
  negate: field.boolean('Whether the transform applies to the other records instead.', { default: false }),
};

export class ConnectorConfigParser {
  readonly reader: ConfigReader;
  readonly #environment: ConfigEnvironment;

  constructor(raw: RawConfig, environment: ConfigEnvironment) {
    this.reader = new ConfigReader(raw, new Secrets(environment.access));
    this.reader.addDefaults({ 'key.converter': 'json', 'value.converter': 'json' });
    this.#environment = environment;
  }

  /** Parses all settings. Returns undefined if any is invalid, and `reader` then has the errors. */
  async parse(): Promise<ConnectorConfig | undefined> {
    const { reader } = this;
    const connector = await this.#plugin('connector.class', ['source', 'sink'], '');
    if (connector === undefined) return undefined;
    if (connector.kind === 'sink') reader.addDefaults({ 'key.converter': 'json-or-string' });
    reader.addDefaults(connector.defaults);
    const own = await reader.read(connector.config, 'Connector');
    const common = await reader.read(commonSettings, 'Common');
    const deadLetterTopic = deadLetterTopicOf(common);
    if (deadLetterTopic !== undefined)
      await this.#requireTopics('errors.deadletterqueue.topic.name', 'produce', [deadLetterTopic]);
    const part =
      connector.kind === 'source' ? await this.#sourcePart(connector) : await this.#sinkPart(connector, deadLetterTopic);
    const keyConverter = await this.#converter('key.converter');
    const valueConverter = await this.#converter('value.converter');
    const log = redactingLogger(this.#environment.log, common.name, reader.secrets);
    const steps = await this.#transforms(common.transforms, await this.#predicates(common.predicates, log), log);
    const changesSinkData = connector.kind === 'sink' && steps.some((step) => step.needsData);
    const transform = changesSinkData ? updatingEncodings(chainOf(steps)) : chainOf(steps);
    reader.rejectUndeclared();
    if (keyConverter === undefined || valueConverter === undefined || reader.errors.length > 0) return undefined;
    return { ...part, common, own, keyConverter, valueConverter, transform, deadLetterTopic, secrets: reader.secrets };
  }

  async #sourcePart(connector: SourceConnector): Promise<SourcePart> {
    return { connector, source: await this.reader.read(sourceSettings, 'Common') };
  }

  async #sinkPart(connector: SinkConnector, deadLetterTopic: string | undefined): Promise<SinkPart> {
    const sink = await this.reader.read(sinkSettings, 'Common');
    const { topics, 'topics.regex': regex } = sink;
    if (topics.length === 0 && regex === undefined) this.reader.reject('topics', 'is required, unless topics.regex is set');
    if (topics.length > 0 && regex !== undefined) this.reader.reject('topics', 'cannot be combined with topics.regex');
    if (deadLetterTopic !== undefined && (topics.includes(deadLetterTopic) || regex?.test(deadLetterTopic)))
      this.reader.reject('errors.deadletterqueue.topic.name', `the connector reads ${deadLetterTopic}; name another topic`);
    await this.#requireTopics('topics', 'consume', topics);
    return { connector, sink };
  }

  async #requireTopics(setting: string, action: 'consume' | 'produce', topics: readonly string[]): Promise<void> {
    const { group, permissions } = this.#environment;
    const internal = topics.find((topic) => isWorkerTopic(group, topic));
    if (internal !== undefined) return this.reader.reject(setting, `the topic ${internal} belongs to the workers`);
    await permissions.require(action, topics).catch((error: unknown) => {
      if (!(error instanceof NotGrantedError)) throw error;
      this.reader.reject(setting, error.message);
    });
  }

  async #converter(setting: 'key.converter' | 'value.converter'): Promise<Converter | undefined> {
    const plugin = await this.#plugin(setting, ['converter'], `${setting}.`);
    // Configurations for Kafka Connect often set this whatever the converter is.
    this.reader.ignore(`${setting}.schemas.enable`);
    if (plugin === undefined) return undefined;
    const context = { ...this.#environment, isKey: setting === 'key.converter' };
    return this.#create(setting, `${setting}.`, plugin.config, (config) => plugin.create(config, context));
  }

  async #predicates(names: readonly string[], log: Logger): Promise<ReadonlyMap<string, Predicate | undefined>> {
    const predicates = new Map<string, Predicate | undefined>();
    for (const name of names) {
      const prefix = `predicates.${name}.`;
      const plugin = await this.#plugin(`${prefix}type`, ['predicate'], prefix);
      predicates.set(
        name,
        plugin && (await this.#create(`${prefix}type`, prefix, plugin.config, (config) => plugin.create(config, { log }))),
      );
    }
    return predicates;
  }

  async #transforms(
    names: readonly string[],
    predicates: ReadonlyMap<string, Predicate | undefined>,
    log: Logger,
  ): Promise<readonly TransformStep[]> {
    const steps: TransformStep[] = [];
    for (const name of names) {
      const prefix = `transforms.${name}.`;
      const plugin = await this.#plugin(`${prefix}type`, ['transformation'], prefix);
      if (plugin === undefined) continue;
      const { predicate = '', negate } = await this.reader.read(conditionSettings, `transforms.${name}`, prefix);
      if (predicate !== '' && !predicates.has(predicate)) this.reader.reject(`${prefix}predicate`, 'is not listed in predicates');
      for (const [setting, advice] of Object.entries(plugin.explicitSettings ?? {}))
        this.reader.requireExplicit(setting, `is required with the transform ${plugin.name}. ${advice}`);
      const apply = await this.#create(`${prefix}type`, prefix, plugin.config, (config) => plugin.create(config, { log }));
      if (apply !== undefined)
        steps.push({ name, apply, negate, predicate: predicates.get(predicate), needsData: !plugin.ignoresData });
    }
    return steps;
  }

  /** Reads a setting that names a plugin. If there is no such plugin, the settings under `prefix` are not checked. */
  async #plugin<Kind extends PluginKind>(
    setting: string,
    kinds: readonly Kind[],
    prefix: string,
  ): Promise<PluginOf<Kind> | undefined> {
    const parse = (name: string) => this.#environment.plugins.require(name.trim(), kinds);
    const declared = { ...field.string(`The name of the ${kinds.join(' or ')}.`), default: undefined, parse };
    const { [setting]: plugin } = await this.reader.read({ [setting]: declared }, 'Common');
    if (plugin === undefined) this.reader.ignore(prefix);
    return plugin;
  }

  async #create<Instance>(
    setting: string,
    prefix: string,
    fields: Fields,
    create: (config: ConfigOf<Fields>) => Instance | Promise<Instance>,
  ): Promise<Instance | undefined> {
    const config = await this.reader.read(fields, prefix.slice(0, -1), prefix);
    if (this.reader.hasErrorUnder(prefix)) return undefined;
    try {
      return await create(config);
    } catch (error) {
      this.reader.reject(setting, messageOf(error));
      return undefined;
    }
  }
}

function deadLetterTopicOf(common: SharedConfig['common']): string | undefined {
  const { name, 'errors.tolerance': tolerance, 'errors.deadletterqueue.topic.name': topic } = common;
  if (tolerance === undefined) return topic;
  return tolerance === 'all' ? (topic ?? `${name}-dead-letters`) : undefined;
}
