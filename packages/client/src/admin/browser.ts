// Browser entry point of @millrace/client/admin. A node also serves it as /sdk-admin.js.

import { type Admin, connect } from '../browser/index.js';
import { onPage } from '../browser/page.js';
import type { ConnectOptions, GatewayAddresses } from '../core/client.js';
import { browserSender } from '../http/browser.js';
import { type AdminClientOptions, createAdminClient } from './client.js';

export type * from './index.js';

/**
 * Returns a client of the admin API, by default at the gateway that served this page. It takes the `auth` that `connect` takes.
 */
export function adminClient(addresses?: GatewayAddresses, options: AdminClientOptions = {}): Admin {
  return createAdminClient(onPage(addresses), options, browserSender('adminClient', options), (login) =>
    connect(addresses, login as ConnectOptions),
  );
}
