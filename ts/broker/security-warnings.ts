import { statSync } from 'node:fs';
import type { BrokerConfig } from '../model/config/broker-config.js';
import { exposures } from '../model/config/exposure.js';
import { unsecuredStartError } from '../model/security/node-policies.js';
import type { SecurityTables } from '../model/security/tables.js';
import { developmentStartError } from '../security/initial-users.js';

/** Why a node with these settings must not serve this cluster, or `undefined` if it may. */
export async function securityRefusal(config: BrokerConfig, tables: SecurityTables): Promise<string | undefined> {
  const isOmitted = !config['security.enable'] && !config['security.turn.off'];
  return (await developmentStartError(config.dev, tables)) ?? (isOmitted ? unsecuredStartError(tables) : undefined);
}

/** The ways around logins and ACLs that a starting node should log. */
export function securityWarnings(config: BrokerConfig, directories: readonly string[]): readonly string[] {
  if (config.dev)
    return ['running with --dev: any program or page on this machine can log in as dev, with the password development'];
  const warnings = exposures(config).map((exposure) => `running with --insecure: ${exposure}`);
  if (config['security.turn.off'])
    warnings.push(
      'security.turn.off lets this node start unsecured in a secured cluster; remove it once all nodes have restarted',
    );
  if (!config['security.enable']) return warnings;
  if (config.peer !== undefined && config['peer.ssl.certificate.location'] === undefined)
    warnings.push('any process that can reach the peer port can bypass logins and ACLs; set peer.ssl.certificate.location');
  for (const data of directories.filter((path) => ((statSync(path, { throwIfNoEntry: false })?.mode ?? 0) & 0o007) !== 0))
    warnings.push(`other users may be able to read the records and the token key in ${data}; run chmod 700 on it`);
  return warnings;
}
