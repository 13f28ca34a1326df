// Entry point of /sdk.js and of the console's SDK. It includes the extras, because the node that served it may be down or
// upgraded by the time they are needed.

import { type Client, type ConnectOptions, connectWith, type GatewayAddresses } from '../core/client.js';
import { extras, messages } from './complete.js';
import { defaultGateway } from './page.js';
import { browserRuntime } from './runtime.js';

export * from '../core/index.js';

export function connect(addresses: GatewayAddresses = defaultGateway(), options: ConnectOptions = {}): Promise<Client> {
  return connectWith(addresses, options, { ...browserRuntime, extras, messages });
}
