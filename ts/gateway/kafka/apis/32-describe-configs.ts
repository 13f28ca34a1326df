import { replicationFactorOf } from '@millrace/protocol/admin/reassignment';
import { isInternalTopic } from '@millrace/protocol/internal-topics';
import type { Decoded } from '@millrace/protocol/kafka/field';
import { mapLazily } from '@millrace/protocol/kafka/field';
import { describeConfigs } from '@millrace/protocol/kafka/schema/32-describe-configs';
import { type Action, actions } from '@millrace/protocol/security/actions';
import { topicNameError } from '@millrace/protocol/topic-name';
import {
  type ConfigEntry,
  clusterEntries,
  dynamicNodeEntries,
  groupEntries,
  nodeEntries,
  resourceType,
  topicEntries,
} from './config-entries.js';
import { distinct } from './distinct.js';
import { apiHandler, type RequestContext } from './handler.js';
import { type Outcome, outcomeOf, rejected, succeeded } from './outcome.js';

type Request = Decoded<typeof describeConfigs.request.fields>;
type Resource = Request['resources'][number];
type ConfigLookup = Outcome & { readonly configs: readonly ConfigEntry[] };

export const describeConfigsHandler = apiHandler(describeConfigs, function* ({ operations, access }, request, respond) {
  const keyOf = ({ resourceType, resourceName }: Resource) => `${resourceType} ${resourceName}`;
  const { items: resources } = yield* distinct(request.resources, keyOf);
  const results = mapLazily(resources, (resource) => {
    const denial = access.check(actionOn(resource));
    const { configs, ...outcome } =
      denial === undefined ? lookUpConfigs(operations, resource) : { ...outcomeOf(denial), configs: [] };
    const { resourceType, resourceName } = resource;
    return { ...outcome, resourceType, resourceName, configs: selectConfigs(configs, resource, request) };
  });
  respond({ results });
});

function actionOn({ resourceType: type, resourceName: name }: Resource): Action {
  if (type === resourceType.topic) return actions.describeTopicConfigs(name);
  return type === resourceType.group ? actions.describeGroupConfigs(name) : actions.describeClusterConfigs;
}

/** Selects the requested configs. A null or empty key list selects all of them. */
function selectConfigs(
  configs: readonly ConfigEntry[],
  { configurationKeys }: Resource,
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
  { resourceType: type, resourceName, configurationKeys }: Resource,
): ConfigLookup {
  switch (type) {
    case resourceType.topic:
      return topicConfigs(operations, resourceName, configurationKeys ?? []);
    case resourceType.broker:
      return brokerConfigs(operations, resourceName);
    case resourceType.brokerLogger:
      return { ...rejected('INVALID_REQUEST', brokerLoggerMessage), configs: [] };
    case resourceType.group:
      return resourceName === ''
        ? { ...rejected('INVALID_REQUEST', 'Group name must not be empty.'), configs: [] }
        : { ...succeeded, configs: groupEntries(operations.routing.view.groupConfigs.describe(resourceName)) };
    default:
      return { ...rejected('INVALID_REQUEST', `Unsupported config resource type ${type}.`), configs: [] };
  }
}

export const brokerLoggerMessage =
  'Broker loggers are not supported. A node has a single log level; use millrace cluster log-level to show or change it.';

function topicConfigs({ routing }: RequestContext['operations'], name: string, requested: readonly string[]): ConfigLookup {
  const configs = routing.view.configsOf(name);
  const replicasCount = replicationFactorOf(routing.topic(name)?.partitions[0] ?? { replicas: [0] });
  if (configs !== undefined)
    return { ...succeeded, configs: topicEntries(configs, routing.view.topicDefaults, replicasCount, requested) };
  const fault = isInternalTopic(name) ? undefined : topicNameError(name);
  return { ...outcomeOf({ error: fault === undefined ? 'unknown-topic' : 'invalid-topic' }), configs: [] };
}

/** An empty name requests the cluster-wide dynamic broker defaults. */
function brokerConfigs({ routing, node }: RequestContext['operations'], name: string): ConfigLookup {
  const { nodeId, topicDefaults, ownConfigs } = routing.view;
  if (name === '') return { ...succeeded, configs: clusterEntries(node.settings, topicDefaults) };
  const rejection = checkBrokerId(name, nodeId);
  return rejection === undefined
    ? { ...succeeded, configs: [...nodeEntries(node.settings, topicDefaults), ...dynamicNodeEntries(ownConfigs)] }
    : { ...rejection, configs: [] };
}

export function checkBrokerId(name: string, nodeId: number): Outcome | undefined {
  return name === String(nodeId)
    ? undefined
    : rejected('INVALID_REQUEST', `Unexpected broker id, expected ${nodeId}, but received ${name}.`);
}
