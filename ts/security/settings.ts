import type { BrokerConfig } from '../model/config/broker-config.js';
import { isSaslMechanism, namesIn, type SaslMechanism } from '../model/config/login-config.js';
import type { FailureMemory } from './failure-limiter.js';

/** The OAuth provider for trusted services. Those for visitors are in the cluster's rule sets. */
export interface ProviderSettings {
  readonly keySetUrl: string;
  readonly refreshMs: number;
  readonly issuer: string;
  readonly audiences: readonly string[];
  readonly nameClaim: string;
  readonly clockSkewSeconds: number;
}

/** The settings in model/config/login-config.ts, as plain data for the data threads. */
export interface LoginSettings {
  readonly saslMechanisms: readonly SaslMechanism[];
  /** Maximum size of a request before the login. */
  readonly requestSizeMax: number;
  /** Time that a connection has to log in. */
  readonly timeoutMs: number;
  /** Maximum duration of a SASL session, or 0 for no limit. */
  readonly reauthMsMax: number;
  readonly failuresPerMinuteMax: number;
  readonly failureDelayMs: number;
  readonly passwordLengthMin: number;
  readonly tokenLifetimeMsMax: number;
  readonly principalMappingRules: string;
  readonly provider: ProviderSettings | undefined;
  /** The memory of the `FailureLimiter`s of all threads. If absent, this thread counts failures alone. */
  readonly failureMemory?: FailureMemory;
}

export function loginSettingsOf(config: BrokerConfig): LoginSettings {
  return {
    saslMechanisms: namesIn(config['sasl.enabled.mechanisms']).filter(isSaslMechanism),
    requestSizeMax: config['sasl.server.max.receive.size'],
    timeoutMs: config['login-timeout-ms'],
    reauthMsMax: config['connections.max.reauth.ms'],
    failuresPerMinuteMax: config['login-failures-max'],
    failureDelayMs: config['connection.failed.authentication.delay.ms'],
    passwordLengthMin: config['password-length-min'],
    tokenLifetimeMsMax: config['token.max.lifetime.ms'],
    principalMappingRules: config['ssl.principal.mapping.rules'],
    provider: providerOf(config),
  };
}

function providerOf(config: BrokerConfig): ProviderSettings | undefined {
  const { 'sasl.oauthbearer.jwks.endpoint.url': keySetUrl, 'sasl.oauthbearer.expected.issuer': issuer } = config;
  if (keySetUrl === undefined || issuer === undefined) return undefined;
  return {
    keySetUrl,
    refreshMs: config['sasl.oauthbearer.jwks.endpoint.refresh.ms'],
    issuer,
    audiences: namesIn(config['sasl.oauthbearer.expected.audience']),
    nameClaim: config['sasl.oauthbearer.sub.claim.name'],
    clockSkewSeconds: config['sasl.oauthbearer.clock.skew.seconds'],
  };
}
