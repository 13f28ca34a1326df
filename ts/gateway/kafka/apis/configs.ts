// Handlers of the APIs that describe and change configs.

import { failed, ok, type Result } from '@millrace/common/result';
import { mapNested } from '@millrace/common/stepwise';
import { replicationFactorOf } from '@millrace/protocol/admin/reassignment';
import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import { type Decoded, mapLazily } from '@millrace/protocol/kafka/field';
import {
  alterConfigs,
  describeConfigs,
  incrementalAlterConfigs,
  listConfigResources,
} from '@millrace/protocol/kafka/schema/configs';
import { type Action, actions, toSetGroupConfigs } from '@millrace/protocol/security/actions';
import { listOf, storedKey } from '@millrace/protocol/topic-config';
import { allNodes, nodeConfigNameOf, notDynamicMessage } from '../../../model/config/node-configs.js';
import { describeNodeSettings } from '../../../model/config/node-settings.js';
import type { ConfigChange } from '../../../model/config/topic-changes.js';
import { topicDefaultRow } from '../../../model/config/topic-defaults.js';
import { auditedCommands } from '../../authorization/audited-commands.js';
import { mapBoundedAsync } from '../../requests/map-bounded.js';
import {
  type ConfigEntry,
  clusterEntries,
  groupEntries,
  loggerEntries,
  nodeEntries,
  resourceType,
  rootLogger,
  topicEntries,
} from './config-entries.js';
import { distinct } from './distinct.js';
import { apiHandler, type Outcome, outcomeOf, type RequestContext, rejected, succeeded } from './handler.js';
import { noTopicNamed } from './partitions.js';

type Request = Decoded<typeof describeConfigs.request.fields>;
type DescribedResource = Request['resources'][number];
type ConfigLookup = Outcome & { readonly configs: readonly ConfigEntry[] };

const resourceKey = ({ resourceType, resourceName }: Omit<Resource, 'configs'>) => `${resourceType} ${resourceName}`;

export const describeConfigsHandler = apiHandler(describeConfigs, function* ({ operations, access }, request, respond) {
  const { items: resources } = yield* distinct(request.resources, resourceKey);
  const results = mapLazily(resources, (resource) => {
    const denial = access.check(describeActionOn(resource));
    const { configs, ...outcome } =
      denial === undefined ? lookUpConfigs(operations, resource) : { ...outcomeOf(denial), configs: [] };
    const { resourceType, resourceName } = resource;
    return { ...outcome, resourceType, resourceName, configs: selectConfigs(configs, resource, request) };
  });
  respond({ results });
});

function describeActionOn({ resourceType: type, resourceName: name }: DescribedResource): Action {
  if (type === resourceType.topic) return actions.describeTopicConfigs(name);
  return type === resourceType.group ? actions.describeGroupConfigs(name) : actions.describeClusterConfigs;
}

/** Selects the requested configs. A null or empty key list selects all of them. */
function selectConfigs(
  configs: readonly ConfigEntry[],
  { configurationKeys }: DescribedResource,
  request: Request,
): readonly ConfigEntry[] {
  const names = configurationKeys === null || configurationKeys.length === 0 ? undefined : new Set(configurationKeys);
  return configs
    .filter(({ name }) => names?.has(name) ?? true)
    .map((entry) => ({
      ...entry,
      synonyms: request.includeSynonyms ? entry.synonyms : [],
      documentation: request.includeDocumentation ? entry.documentation : null,
    }));
}

function lookUpConfigs(
  operations: RequestContext['operations'],
  { resourceType: type, resourceName, configurationKeys }: DescribedResource,
): ConfigLookup {
  switch (type) {
    case resourceType.topic:
      return topicConfigs(operations, resourceName, configurationKeys ?? []);
    case resourceType.broker:
      return brokerConfigs(operations, resourceName);
    case resourceType.brokerLogger:
      return brokerLoggers(operations, resourceName);
    case resourceType.group:
      return resourceName === ''
        ? { ...rejected('INVALID_REQUEST', 'Group name must not be empty.'), configs: [] }
        : { ...succeeded, configs: groupEntries(operations.routing.view.groupConfigs.describe(resourceName)) };
    default:
      return { ...rejected('INVALID_REQUEST', `Unsupported config resource type ${type}.`), configs: [] };
  }
}

function topicConfigs({ routing }: RequestContext['operations'], name: string, requested: readonly string[]): ConfigLookup {
  const configs = routing.view.configsOf(name);
  const replicasCount = replicationFactorOf(routing.topic(name)?.partitions[0] ?? { replicas: [0] });
  if (configs !== undefined)
    return { ...succeeded, configs: topicEntries(configs, routing.view.topicDefaults, replicasCount, requested) };
  return { ...outcomeOf(noTopicNamed(name)), configs: [] };
}

/** An empty name requests the cluster-wide dynamic broker defaults. */
function brokerConfigs({ routing, node }: RequestContext['operations'], name: string): ConfigLookup {
  const { view } = routing;
  const rejection = name === '' ? undefined : checkBrokerId(name, view.nodeId);
  if (rejection !== undefined) return { ...rejection, configs: [] };
  const settings = describeNodeSettings(view.nodeId, { settings: node.settings, logLevel: node.logLevel() }, view);
  return { ...succeeded, configs: name === '' ? clusterEntries(settings) : nodeEntries(settings) };
}

function brokerLoggers({ routing, node }: RequestContext['operations'], name: string): ConfigLookup {
  const rejection = checkBrokerId(name, routing.view.nodeId);
  return rejection === undefined ? { ...succeeded, configs: loggerEntries(node.logLevel()) } : { ...rejection, configs: [] };
}

function checkBrokerId(name: string, nodeId: number): Outcome | undefined {
  return name === String(nodeId)
    ? undefined
    : rejected('INVALID_REQUEST', `Unexpected broker id, expected ${nodeId}, but received ${name}.`);
}

export interface Resource {
  readonly resourceType: number;
  readonly resourceName: string;
  readonly configs: readonly { readonly name: string }[];
}

/**
 * Alters each resource and returns its outcome. Shared by AlterConfigs and IncrementalAlterConfigs, which differ only in
 * `changeOf`.
 */
function* alterResources<R extends Resource>(
  context: RequestContext,
  { resources, validateOnly }: { readonly resources: readonly R[]; readonly validateOnly: boolean },
  changeOf: (resource: R) => Result<ConfigChange, Outcome>,
) {
  const { duplicates } = yield* distinct(resources, resourceKey);
  const checked = yield* mapNested(resources, function* (resource) {
    const [duplicateKey] = (yield* distinct(resource.configs, ({ name }) => name)).duplicates;
    return { resource, duplicateKey };
  });
  return mapBoundedAsync(checked, async ({ resource, duplicateKey }) => {
    const { resourceType, resourceName } = resource;
    const outcome = duplicates.has(resourceKey(resource))
      ? rejected('INVALID_REQUEST', 'Each resource must appear at most once.')
      : await alter(context, resource, duplicateKey, changeOf, validateOnly);
    return { ...outcome, resourceType, resourceName };
  });
}

async function alter<R extends Resource>(
  { operations, access }: RequestContext,
  resource: R,
  duplicateKey: string | undefined,
  changeOf: (resource: R) => Result<ConfigChange, Outcome>,
  validateOnly: boolean,
): Promise<Outcome> {
  const denial = access.check(actionOn(resource));
  if (denial !== undefined) return outcomeOf(denial);
  if (duplicateKey !== undefined) return rejected('INVALID_REQUEST', `Duplicate config key: ${duplicateKey.slice(0, 250)}`);
  const rejection = validateResource(operations, resource);
  if (rejection !== undefined) return rejection;
  const change = changeOf(resource);
  if (!change.ok) return change.error;
  const commands = auditedCommands(operations.commands, access);
  const { resourceType: type, resourceName: name } = resource;
  const configDenial = type === resourceType.group ? access.checkAll(toSetGroupConfigs(change.value.set)) : undefined;
  if (configDenial !== undefined) return outcomeOf(configDenial);
  const result = await (type === resourceType.topic || type === resourceType.group
    ? commands[type === resourceType.group ? 'alterGroupConfigs' : 'alterTopic'](name, change.value, validateOnly)
    : commands.alterNodeConfigs(
        name === '' ? allNodes : Number(name),
        type === resourceType.brokerLogger ? toLogLevelChange(change.value) : change.value,
        validateOnly,
      ));
  return result.ok ? succeeded : outcomeOf(result.error);
}

/** Converts a change of the root logger to one of `log-level`. The controller rejects `append` and `subtract`. */
function toLogLevelChange({ set, reset, ...lists }: ConfigChange): ConfigChange {
  const level = set[rootLogger]?.toLowerCase();
  return { ...lists, set: level === undefined ? {} : { 'log-level': level }, reset: reset.map(() => 'log-level') };
}

function actionOn({ resourceType: type, resourceName: name }: Resource): Action {
  if (type === resourceType.topic) return actions.alterTopicConfigs(name);
  return type === resourceType.group ? actions.alterGroupConfigs(name) : actions.alterClusterConfigs;
}

/** Validates a resource. The broker resource with an empty name holds the defaults for the whole cluster. */
function validateResource(
  { routing }: RequestContext['operations'],
  { resourceType: type, resourceName, configs }: Resource,
): Outcome | undefined {
  switch (type) {
    case resourceType.topic:
      return resourceName === ''
        ? rejected('INVALID_REQUEST', 'Default configs are not supported for topic entities. Specify a topic name.')
        : undefined;
    case resourceType.broker:
      return resourceName === ''
        ? checkDynamic(configs.filter(({ name }) => topicDefaultRow(name) === undefined))
        : (checkBrokerId(resourceName, routing.view.nodeId) ?? checkDynamic(configs));
    case resourceType.group:
      return undefined;
    case resourceType.brokerLogger:
      return checkBrokerId(resourceName, routing.view.nodeId) ?? checkLoggers(configs);
    default:
      return rejected('INVALID_REQUEST', `Unsupported config resource type ${type}.`);
  }
}

function checkDynamic(configs: Resource['configs']): Outcome | undefined {
  const fixed = configs.find(({ name }) => nodeConfigNameOf(name) === undefined);
  return fixed && rejected('INVALID_REQUEST', notDynamicMessage(fixed.name));
}

function checkLoggers(configs: Resource['configs']): Outcome | undefined {
  const other = configs.find(({ name }) => name !== rootLogger);
  return (
    other && rejected('INVALID_CONFIG', `Logger ${other.name.slice(0, 250)} does not exist. The only logger is ${rootLogger}.`)
  );
}

/** Replaces a resource's configs. Configs that the request omits are reset to their defaults. */
export const alterConfigsHandler = apiHandler(alterConfigs, function* (context, request, respond) {
  const altered = yield* alterResources(context, request, ({ resourceType: type, configs }) => {
    if (type === resourceType.brokerLogger)
      return failed(rejected('INVALID_REQUEST', 'Broker loggers can be changed only with IncrementalAlterConfigs.'));
    const empty = configs.find(({ value }) => value === null);
    if (empty !== undefined)
      return failed(rejected('INVALID_REQUEST', `Null value not supported for: ${empty.name.slice(0, 250)}`));
    return ok({
      set: Object.fromEntries(configs.map(({ name, value }) => [name, value ?? ''])),
      reset: [],
      resetsOthers: true,
    });
  });
  return altered.then((responses) => respond({ responses }));
});

type AlteredResource = Decoded<typeof incrementalAlterConfigs.request.fields>['resources'][number];

const operation = { set: 0, delete: 1, append: 2, subtract: 3 } as const;
const configOperations: ReadonlySet<number> = new Set(Object.values(operation));

export const incrementalAlterConfigsHandler = apiHandler(incrementalAlterConfigs, function* (context, request, respond) {
  const altered = yield* alterResources(context, request, changeOf);
  return altered.then((responses) => respond({ responses }));
});

function changeOf({ resourceType: type, configs }: AlteredResource): Result<ConfigChange, Outcome> {
  const unknown = configs.find(({ configOperation }) => !configOperations.has(configOperation));
  if (unknown !== undefined) return failed(rejected('INVALID_REQUEST', `Unknown config operation ${unknown.configOperation}.`));
  const empty = configs.find(({ configOperation, value }) => value === null && configOperation !== operation.delete);
  if (empty !== undefined)
    return failed(rejected('INVALID_REQUEST', `Null value not supported for: ${empty.name.slice(0, 250)}`));
  const by = (wanted: number) => configs.filter(({ configOperation }) => configOperation === wanted);
  const lists = (wanted: number) => Object.fromEntries(by(wanted).map(({ name, value }) => [name, listOf(value ?? '')]));
  return ok({
    set: Object.fromEntries(by(operation.set).map(({ name, value }) => [name, value ?? ''])),
    // Deleting an unknown topic config is a no-op. Mirroring tools delete configs that only older brokers know.
    reset: by(operation.delete).flatMap(({ name }) =>
      type === resourceType.topic && storedKey(name) === undefined ? [] : [name],
    ),
    append: lists(operation.append),
    subtract: lists(operation.subtract),
  });
}

const known: ReadonlySet<number> = new Set(Object.values(resourceType));

/** Version 0 lists only client metrics resources, of which there are none. */
export const listConfigResourcesHandler = apiHandler(
  listConfigResources,
  ({ operations }, { resourceTypes }, respond, version) => {
    const wanted = version === 0 ? [resourceType.clientMetrics] : resourceTypes;
    if (wanted.some((type) => !known.has(type))) {
      return respond({ errorCode: kafkaErrors.UNSUPPORTED_VERSION.code, configResources: [] });
    }
    const all = resourcesOf(operations);
    const configResources = wanted.length === 0 ? all : all.filter(({ resourceType }) => wanted.includes(resourceType));
    respond({ errorCode: 0, configResources });
  },
);

function resourcesOf({ routing: { view } }: RequestContext['operations']) {
  const ofType = (type: number, names: Iterable<string | number>) =>
    Array.from(names, (name) => ({ resourceName: String(name), resourceType: type }));
  const topics = Array.from(view.topics(), ({ name }) => name);
  const nodeIds = new Set([view.nodeId, ...view.nodes.filter(({ state }) => state !== 'fenced').map(({ nodeId }) => nodeId)]);
  return [
    ...ofType(resourceType.topic, topics),
    ...ofType(resourceType.broker, nodeIds),
    ...ofType(resourceType.brokerLogger, nodeIds),
    ...ofType(resourceType.group, view.groupConfigs.groupIds()),
  ];
}
