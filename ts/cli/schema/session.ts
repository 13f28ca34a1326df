import { type SchemaRegistry, schemaRegistry } from '@millrace/client/registry';
import { formatAddress } from '@millrace/common/quantities';
import type { ExitReason } from '../../model/exit-codes.js';
import type { ClientOptions, GatewayAddress } from '../client/bootstrap.js';
import { withGateway } from '../client/client-session.js';
import type { Terminal } from '../command.js';

export function registryOf(addresses: readonly GatewayAddress[]): SchemaRegistry {
  const { ssl = false, auth } = addresses[0] ?? {};
  return schemaRegistry(addresses.map(formatAddress), { ssl, auth });
}

export function withRegistry(
  options: ClientOptions,
  terminal: Terminal,
  use: (registry: SchemaRegistry) => Promise<ExitReason>,
): Promise<ExitReason> {
  return withGateway(options, terminal, (address, others) => use(registryOf([address, ...others])));
}
