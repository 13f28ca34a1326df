// The broker settings for TLS. The files have librdkafka's names, because Kafka's own are for Java key stores.

import { formatListener, type ListenerAddress, type ListenerProtocol, usesTls } from './listeners.js';

const clientAuthModes = ['none', 'requested', 'required'] as const;
export type ClientAuth = (typeof clientAuthModes)[number];

const clientAuth = (help: string) => ({ kind: 'choice', choices: clientAuthModes, default: 'none', help }) as const;

export const tlsSettings = {
  'ssl.certificate.location': {
    kind: 'text',
    value: 'FILE',
    help: "PEM file with this node's certificate, followed by any intermediate certificates. SSL, SASL_SSL and https listeners need it. The PEM files are reloaded when they change.",
  },
  'ssl.key.location': {
    kind: 'text',
    value: 'FILE',
    help: "PEM file with the certificate's unencrypted private key. Defaults to ssl.certificate.location.",
  },
  'ssl.ca.location': {
    kind: 'text',
    value: 'FILE',
    help: 'PEM file with the certificate authorities whose client certificates this node accepts.',
  },
  'ssl.client.auth': clientAuth(
    'Whether SSL listeners ask clients for a certificate. With requested, a client may connect without one, but not with an invalid one.',
  ),
  'listener.name.sasl_ssl.ssl.client.auth': clientAuth('Like ssl.client.auth, for SASL_SSL listeners.'),
  'listener.name.https.ssl.client.auth': clientAuth("Like ssl.client.auth, for the gateway's https listener."),
  'ssl.enabled.protocols': {
    kind: 'choice',
    choices: ['TLSv1.2,TLSv1.3', 'TLSv1.3'],
    default: 'TLSv1.2,TLSv1.3',
    help: 'TLS versions that clients may use.',
  },
  'ssl-handshake-timeout-ms': {
    kind: 'count',
    value: 'N',
    default: 10_000,
    min: 100,
    max: 600_000,
    help: 'Time after which a connection that has not completed its TLS handshake is closed.',
  },
} as const;

const clientAuthSettings = {
  SSL: 'ssl.client.auth',
  SASL_SSL: 'listener.name.sasl_ssl.ssl.client.auth',
  https: 'listener.name.https.ssl.client.auth',
} as const;

type TlsProtocol = keyof typeof clientAuthSettings;
type ClientAuthConfig = Readonly<Record<(typeof clientAuthSettings)[TlsProtocol], ClientAuth>>;
type FilesConfig = Readonly<Record<'ssl.certificate.location' | 'ssl.key.location' | 'ssl.ca.location', string | undefined>>;

/** Whether listeners with this protocol ask for client certificates. `undefined` if they do not use TLS. */
export function clientAuthOf(config: ClientAuthConfig, protocol: ListenerProtocol): ClientAuth | undefined {
  return usesTls(protocol) ? config[clientAuthSettings[protocol as TlsProtocol]] : undefined;
}

/** Returns an error message if the TLS settings contradict each other or the listeners. */
export function tlsConflict(config: ClientAuthConfig & FilesConfig, listeners: readonly ListenerAddress[]): string | undefined {
  if (config['ssl.certificate.location'] === undefined) {
    const secured = listeners.find(({ protocol }) => usesTls(protocol));
    if (secured !== undefined) return `${formatListener(secured)} uses TLS: set ssl.certificate.location and ssl.key.location`;
    if (config['ssl.key.location'] !== undefined) return 'ssl.key.location requires ssl.certificate.location';
  }
  for (const [protocol, setting] of Object.entries(clientAuthSettings)) {
    if (config[setting] === 'none') continue;
    // An operator who asked for client certificates must not be left believing that they are checked.
    if (!listeners.some((listener) => listener.protocol === protocol))
      return `${setting} applies only to ${protocol}:// listeners, and there is none; the settings for each kind of listener are ${Object.values(clientAuthSettings).join(', ')}`;
    if (config['ssl.ca.location'] === undefined) return `${setting}=${config[setting]} requires ssl.ca.location`;
  }
  return undefined;
}
