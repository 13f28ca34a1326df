import type { Result } from '@millrace/common/result';
import { mapNested } from '@millrace/common/stepwise';
import { type Action, actions, toSetGroupConfigs } from '@millrace/protocol/security/actions';
import { isNodeConfigName } from '../../../model/config/node-configs.js';
import type { ConfigChange } from '../../../model/config/topic-changes.js';
import { topicDefaultRow } from '../../../model/config/topic-defaults.js';
import { auditedCommands } from '../../authorization/audited-commands.js';
import { mapBoundedAsync } from '../../operations/map-bounded.js';
import { brokerLoggerMessage, checkBrokerId } from './32-describe-configs.js';
import { resourceType } from './config-entries.js';
import { distinct } from './distinct.js';
import type { RequestContext } from './handler.js';
import { type Outcome, outcomeOf, rejected, succeeded } from './outcome.js';

export interface Resource {
  readonly resourceType: number;
  readonly resourceName: string;
  readonly configs: readonly { readonly name: string }[];
}

/**
 * Alters each resource and returns its outcome. Shared by AlterConfigs and IncrementalAlterConfigs, which differ only in
 * `changeOf`.
 */
export function* alterResources<R extends Resource>(
  context: RequestContext,
  { resources, validateOnly }: { readonly resources: readonly R[]; readonly validateOnly: boolean },
  changeOf: (resource: R) => Result<ConfigChange, Outcome>,
) {
  const keyOf = ({ resourceType, resourceName }: R) => `${resourceType} ${resourceName}`;
  const { duplicates } = yield* distinct(resources, keyOf);
  const checked = yield* mapNested(resources, function* (resource) {
    const [duplicateKey] = (yield* distinct(resource.configs, ({ name }) => name)).duplicates;
    return { resource, duplicateKey };
  });
  return mapBoundedAsync(checked, async ({ resource, duplicateKey }) => {
    const { resourceType, resourceName } = resource;
    const outcome = duplicates.has(keyOf(resource))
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
  const alterBroker = () =>
    name === ''
      ? commands.alterTopicDefaults(change.value, validateOnly)
      : commands.alterNodeConfigs(Number(name), change.value, validateOnly);
  const result = await (type === resourceType.broker
    ? alterBroker()
    : commands[type === resourceType.group ? 'alterGroupConfigs' : 'alterTopic'](name, change.value, validateOnly));
  return result.ok ? succeeded : outcomeOf(result.error);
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
        ? checkDynamic(configs)
        : (checkBrokerId(resourceName, routing.view.nodeId) ?? checkNodeConfigs(configs));
    case resourceType.group:
      return undefined;
    case resourceType.brokerLogger:
      return rejected('INVALID_REQUEST', brokerLoggerMessage);
    default:
      return rejected('INVALID_REQUEST', `Unsupported config resource type ${type}.`);
  }
}

function checkDynamic(configs: Resource['configs']): Outcome | undefined {
  const fixed = configs.find(({ name }) => topicDefaultRow(name) === undefined);
  if (fixed === undefined) return undefined;
  return rejected(
    'INVALID_REQUEST',
    `Cannot update ${fixed.name.slice(0, 250)} dynamically. Only defaults for topic configs, such as log.retention.ms, can change at run time. For other settings, edit millrace.config.json and restart the node.`,
  );
}

function checkNodeConfigs(configs: Resource['configs']): Outcome | undefined {
  const fixed = configs.find(({ name }) => !isNodeConfigName(name));
  if (fixed === undefined) return undefined;
  return rejected(
    'INVALID_REQUEST',
    `Cannot update ${fixed.name.slice(0, 250)} of a single broker dynamically; only its replication throttles can be. Change topic defaults for the whole cluster (kafka-configs --entity-default). For other settings, edit millrace.config.json and restart the node.`,
  );
}
