import { failed, ok } from '@millrace/common/result';
import { isNodeConfigName, nodeConfigDocs } from '../../model/config/node-configs.js';
import type { ConfigChange } from '../../model/config/topic-changes.js';
import { checkFeature } from '../../model/metadata-features.js';
import { typed } from '../../rpc/schema.js';
import type { Image } from '../metadata/image.js';
import { configChange, once, uint32 } from './command.js';
import { areSameValues, type Decision } from './decision.js';

export const nodeConfigCommands = {
  alterNodeConfigs: once(
    typed<ConfigChange & { readonly nodeId: number }>({ nodeId: uint32, ...configChange }),
    alterNodeConfigs,
  ),
};

export function alterNodeConfigs(
  image: Image,
  { nodeId, ...change }: ConfigChange & { readonly nodeId: number },
): Decision<undefined> {
  const invalid = (message: string) => failed({ error: 'invalid-config', message } as const);
  const [list] = Object.keys({ ...change.append, ...change.subtract });
  if (list !== undefined) return invalid(`Config value append or subtract is not allowed for config key: ${list}`);
  const before = image.nodeConfigs.get(nodeId) ?? {};
  const configs: Record<string, string> = change.resetsOthers === true ? {} : { ...before };
  for (const name of change.reset) delete configs[name];
  for (const [name, text] of Object.entries(change.set)) {
    if (!isNodeConfigName(name)) return invalid(`Only ${Object.keys(nodeConfigDocs).join(', ')} can be set for one node.`);
    if (!/^[1-9]\d{0,18}$/.test(text.trim()))
      return invalid(
        `Invalid value ${text.slice(0, 100)} for configuration ${name}: must be a positive number of bytes per second`,
      );
    configs[name] = text.trim();
  }
  if (areSameValues(configs, before)) return ok({ records: [], response: undefined });
  if (!image.nodes.has(nodeId)) return invalid(`Node ${nodeId} is not registered.`);
  const unsupported = checkFeature(image, 'reassigning partitions');
  if (unsupported !== undefined) return failed(unsupported);
  return ok({ records: [{ type: 'node-configs-set', nodeId, configs }], response: undefined });
}
