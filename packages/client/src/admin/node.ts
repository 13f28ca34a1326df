// Node entry point of @millrace/client/admin.

import type { AdminApi } from '@millrace/protocol/admin/generated/api';
import type { GatewayAddresses } from '../core/client.js';
import { nodeSender } from '../http/node.js';
import { type AdminClientOptions, createAdminClient } from './client.js';

export type * from './index.js';

/** Returns a client of the cluster's admin API. It takes the addresses, `ssl` and `auth` that `connect` takes, and needs no closing. */
export function adminClient(addresses: GatewayAddresses = '127.0.0.1:9080', options: AdminClientOptions = {}): AdminApi {
  return createAdminClient(addresses, options, nodeSender(options));
}
