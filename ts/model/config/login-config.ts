// The broker settings for logging in. They have Kafka's names where Kafka has the setting.

import { scramMechanisms } from '@millrace/protocol/security/credentials';
import { parsePrincipalMapping } from './principal-mapping.js';

export const saslMechanisms = ['PLAIN', ...scramMechanisms, 'OAUTHBEARER'] as const;
export type SaslMechanism = (typeof saslMechanisms)[number];

export const loginSettings = {
  'initial-users': {
    kind: 'text',
    value: 'FILE',
    help: 'JSON file with the derived keys of the first users. Each is stored once: a user that is later changed or deleted stays so.',
  },
  'sasl.enabled.mechanisms': {
    kind: 'text',
    value: 'NAME,…',
    default: 'PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER',
    help: 'SASL mechanisms that SASL_PLAINTEXT and SASL_SSL listeners offer. Without TLS, PLAIN and OAUTHBEARER show the password or token to the network.',
  },
  'sasl.server.max.receive.size': {
    kind: 'size',
    default: '32KiB',
    min: 2 ** 12,
    max: 2 ** 16,
    help: 'Maximum size of a Kafka request or WebSocket message before the client has logged in.',
  },
  'login-timeout-ms': {
    kind: 'count',
    default: 10_000,
    min: 100,
    max: 600_000,
    help: 'Time after which a connection that must log in and has not is closed.',
  },
  'login-failures-max': {
    kind: 'count',
    default: 20,
    min: 1,
    max: 1_000_000,
    help: 'Wrong passwords per minute that this node accepts for one user name from one address. An address may use ten times as many over all names. Further attempts are rejected unchecked.',
  },
  'password-length-min': {
    kind: 'count',
    default: 8,
    min: 1,
    max: 128,
    help: "Minimum number of characters in a new password. Kafka's tools send only a salted hash, so it does not apply to them.",
  },
  'connection.failed.authentication.delay.ms': {
    kind: 'count',
    default: 100,
    min: 0,
    max: 5_000,
    help: 'Minimum time that a failed login takes.',
  },
  'connections.max.reauth.ms': {
    kind: 'count',
    default: 0,
    min: 0,
    help: 'Time after which a SASL connection is closed unless it has authenticated again. 0 means no limit. A connection always ends when its token expires.',
  },
  'sasl.oauthbearer.jwks.endpoint.url': {
    kind: 'text',
    value: 'URL',
    help: "Signing keys of an OAuth provider for trusted services: an https: or file: URL, or http: on loopback. Each of its tokens acts as the cluster's user of that name, so never use it for a provider at which people can sign up; see millrace visitor set.",
  },
  'sasl.oauthbearer.jwks.endpoint.refresh.ms': {
    kind: 'count',
    default: 3_600_000,
    min: 100,
    help: "Age at which the identity provider's keys are loaded again. A token with an unknown key ID causes that sooner.",
  },
  'sasl.oauthbearer.expected.issuer': {
    kind: 'text',
    value: 'ISSUER',
    help: "The iss claim that the identity provider's tokens must have.",
  },
  'sasl.oauthbearer.expected.audience': {
    kind: 'text',
    value: 'NAME,…',
    help: "The aud claim of the identity provider's tokens must include one of these.",
  },
  'sasl.oauthbearer.sub.claim.name': {
    kind: 'text',
    value: 'NAME',
    default: 'sub',
    help: "The claim that holds the user name in the identity provider's tokens. Users must not be able to choose its value.",
  },
  'sasl.oauthbearer.clock.skew.seconds': {
    kind: 'count',
    default: 30,
    min: 0,
    max: 3_600,
    help: "How far in the future a token's nbf claim may be. Expiry has no such tolerance.",
  },
  'token.max.lifetime.ms': {
    kind: 'count',
    default: 86_400_000,
    min: 1_000,
    max: 31_536_000_000,
    help: 'Maximum lifetime of the tokens that this node issues, and of the tokens with a subject that it accepts. A revoked subject is remembered for this long, so give every node the same value.',
  },
  'ssl.principal.mapping.rules': {
    kind: 'text',
    value: 'RULE,…',
    default: 'DEFAULT',
    help: "Rules that turn a client certificate's subject into a user name, as in Kafka: RULE:pattern/replacement/ with an optional L or U, or DEFAULT for the whole subject.",
  },
} as const;

type LoginConfig = Readonly<
  Record<'sasl.enabled.mechanisms' | 'ssl.principal.mapping.rules', string> &
    Record<`sasl.oauthbearer.${'jwks.endpoint.url' | 'expected.issuer' | 'expected.audience'}`, string | undefined>
>;

/** Splits a setting that lists names. */
export function namesIn(text = ''): readonly string[] {
  return [...new Set(text.split(',').map((name) => name.trim()))].filter((name) => name !== '');
}

export function isSaslMechanism(name: string): name is SaslMechanism {
  return saslMechanisms.includes(name as SaslMechanism);
}

/** Returns an error message if a login setting is invalid, or lacks another that it needs. */
export function loginConflict(config: LoginConfig): string | undefined {
  const mechanisms = namesIn(config['sasl.enabled.mechanisms']);
  if (mechanisms.length === 0 || !mechanisms.every(isSaslMechanism))
    return `sasl.enabled.mechanisms must list some of ${saslMechanisms.join(', ')}, not "${config['sasl.enabled.mechanisms']}"`;
  const mapping = parsePrincipalMapping(config['ssl.principal.mapping.rules']);
  if (!mapping.ok) return `ssl.principal.mapping.rules is invalid: ${mapping.error}`;
  const url = config['sasl.oauthbearer.jwks.endpoint.url'];
  if (url === undefined) return undefined;
  if (
    config['sasl.oauthbearer.expected.issuer'] === undefined ||
    namesIn(config['sasl.oauthbearer.expected.audience']).length === 0
  )
    return 'sasl.oauthbearer.jwks.endpoint.url requires sasl.oauthbearer.expected.issuer and sasl.oauthbearer.expected.audience; without them, tokens meant for other services would be accepted';
  return isSafeKeySetUrl(url)
    ? undefined
    : 'sasl.oauthbearer.jwks.endpoint.url must be an https: URL, a file: URL or an http: URL on loopback, without a user name or password';
}

/** An attacker that can change the keys in transit can log in as any user. */
export function isSafeKeySetUrl(text: string): boolean {
  if (!URL.canParse(text)) return false;
  const { protocol, hostname, username, password } = new URL(text);
  if (username !== '' || password !== '') return false;
  if (protocol === 'file:') return hostname === '';
  return protocol === 'https:' || (protocol === 'http:' && /^(localhost|\[::1\]|127(\.\d+){3})$/.test(hostname));
}
