import { parseSuperUsers } from '@millrace/protocol/security/principal';
import type { BrokerConfig } from '../../model/config/broker-config.js';
import type { NodePolicy } from '../../model/security/node-policies.js';

/** Returns `undefined` if security is off. */
export function nodePolicyOf(config: BrokerConfig): NodePolicy | undefined {
  if (!config['security.enable']) return undefined;
  return {
    superUsers: parseSuperUsers(config['super.users']),
    allowsEveryoneWithoutAcl: config['allow.everyone.if.no.acl.found'],
  };
}
