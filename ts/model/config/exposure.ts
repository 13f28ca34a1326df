// Decides which listeners need `--insecure`: those that other machines can reach, unless they are encrypted and keep
// unauthenticated clients out.

import { formatAddress, isLoopback } from '@millrace/common/quantities';
import { parseSuperUsers } from '@millrace/protocol/security/principal';
import type { BrokerConfig } from './broker-config.js';
import { adminListenersOf } from './connection-config.js';
import { formatListener, type ListenerAddress, usesTls } from './listeners.js';
import { clientAuthOf } from './tls-config.js';

/** Describes each listener that is open to the network without full protection. */
export function exposures(config: BrokerConfig): readonly string[] {
  const { kafka, gateway, peer } = config;
  const found = [...kafka, ...gateway, ...adminListenersOf(config)].flatMap((listener) => {
    const weakness = isLoopback(listener.host) ? undefined : weaknessOf(listener, config);
    return weakness === undefined ? [] : [`${formatListener(listener)} is not a loopback address, and ${weakness}`];
  });
  if (peer !== undefined && !isLoopback(peer.host) && config['peer.ssl.certificate.location'] === undefined)
    found.push(
      `${formatAddress(peer)} is not a loopback address, and without peer.ssl.certificate.location any host can act as a node`,
    );
  return found;
}

function weaknessOf({ protocol }: ListenerAddress, config: BrokerConfig): string | undefined {
  if (!config['security.enable']) return 'without security.enable its clients may do everything';
  if (!usesTls(protocol)) return 'it does not use TLS';
  if (protocol === 'SASL_SSL' || clientAuthOf(config, protocol) === 'required') return undefined;
  if (parseSuperUsers(config['super.users']).includes('User:ANONYMOUS')) return 'its anonymous clients are super users';
  const isOpen = protocol === 'SSL' && config['allow.everyone.if.no.acl.found'];
  return isOpen ? 'allow.everyone.if.no.acl.found applies to its anonymous clients' : undefined;
}
