// `--dev` turns logins on without certificates. Its super user has a published password, so four rules keep it out of production:
//
// 1. Every address and origin of the node is on loopback.
// 2. It does not start in a cluster that is secured or has users of its own.
// 3. No node starts without `--dev` while that password works.
// 4. Restoring a backup leaves that user out.
//
// The checks of users are in ts/security/initial-users.ts.

import { isLoopback } from '@millrace/common/quantities';
import type { BrokerConfig } from './broker-config.js';
import { adminListenersOf } from './connection-config.js';

export const developmentLogin = { username: 'dev', password: 'development' } as const;
export const developmentUser = { name: developmentLogin.username, id: 'development' } as const;

export function isLocalOrigin(origin: string): boolean {
  const [, ipv6, name] = /^https?:\/\/(?:\[(::1)\]|([\w.]+))(?::\d+)?$/.exec(origin.toLowerCase()) ?? [];
  return isLoopback(ipv6 ?? name ?? '');
}

/** The data directory has its own default, so that a later start without `--dev` still works. */
export function withDevelopmentSettings(config: BrokerConfig, isDataGiven: boolean): BrokerConfig {
  const [first, ...others] = config.kafka;
  const withLogin = (each: typeof first): typeof first =>
    each.protocol === 'PLAINTEXT' ? { ...each, protocol: 'SASL_PLAINTEXT' } : each;
  return {
    ...config,
    data: isDataGiven ? config.data : './dev-data',
    'security.enable': true,
    'super.users': [`User:${developmentUser.name}`, config['super.users']].filter(Boolean).join(';'),
    kafka: [withLogin(first), ...others.map(withLogin)],
  };
}

export function developmentConflict(config: BrokerConfig): string | undefined {
  if (!config.dev) return undefined;
  const names = ['kafka', 'kafka-advertised', 'gateway', 'gateway-advertised', 'peer', 'peer-advertised', 'join'] as const;
  const addresses = [
    ...names.flatMap((name) => config[name] ?? []),
    ...adminListenersOf(config),
    ...(config.quorum ?? []).map(({ address }) => address),
  ];
  const foreign = addresses.find(({ host }) => !isLoopback(host))?.host ?? config.origins?.find((each) => !isLocalOrigin(each));
  if (foreign === undefined) return undefined;
  return `--dev allows only loopback addresses, not ${foreign}, because its password is public: use 127.0.0.1, or secure the node with millrace init --secure`;
}
