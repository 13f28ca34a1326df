import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import { listConfigResources } from '@millrace/protocol/kafka/schema/74-list-config-resources';
import { resourceType } from './config-entries.js';
import { apiHandler, type RequestContext } from './handler.js';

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
    ...ofType(resourceType.group, view.groupConfigs.groupIds()),
  ];
}
