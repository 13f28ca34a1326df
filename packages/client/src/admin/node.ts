// Node entry point of @millrace/client/admin.

import type { ConnectOptions, GatewayAddresses } from '../core/client.js';
import { nodeSender } from '../http/node.js';
import { type Admin, connect } from '../node/index.js';
import { type AdminClientOptions, createAdminClient } from './client.js';

export type * from './index.js';

/**
 * Returns a client of the cluster's admin API. It takes the addresses, `ssl` and `auth` that `connect` takes, and needs no
 * closing.
 */
export function adminClient(addresses: GatewayAddresses = '127.0.0.1:9080', options: AdminClientOptions = {}): Admin {
  return createAdminClient(addresses, options, nodeSender(options), (login) => connect(addresses, login as ConnectOptions));
}
