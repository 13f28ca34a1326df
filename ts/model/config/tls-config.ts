// The broker settings for TLS. The files have librdkafka's names, because Kafka's own are for Java key stores.

import { isHostName } from '@millrace/common/quantities';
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

// The broker settings for mutual TLS between nodes.

/** The DNS name that marks a certificate as a node's. It is never resolved, and no public authority issues it. */
export const defaultPeerName = 'peer.millrace.internal';

export const peerTlsSettings = {
  'peer.ssl.certificate.location': {
    kind: 'text',
    value: 'FILE',
    help: 'PEM file with the certificate that this node shows to other nodes. It turns on mutual TLS between nodes, so set it on all nodes or none. It must list peer.ssl.name, and allow both server and client authentication.',
  },
  'peer.ssl.key.location': {
    kind: 'text',
    value: 'FILE',
    help: "PEM file with that certificate's unencrypted private key. Defaults to peer.ssl.certificate.location.",
  },
  'peer.ssl.ca.location': {
    kind: 'text',
    value: 'FILE',
    help: "PEM file with the certificate authorities that sign nodes' certificates.",
  },
  'peer.ssl.name': {
    kind: 'text',
    value: 'NAME',
    default: defaultPeerName,
    help: "The DNS name that a certificate must list as a subject alternative name to count as a node's. Such a certificate gives full access to the cluster. Clusters that share an authority need different names.",
  },
} as const;

type PeerTlsConfig = Readonly<
  Record<`peer.ssl.${'certificate' | 'key' | 'ca'}.location`, string | undefined> & Record<'peer.ssl.name', string>
>;

/** Returns an error message if the settings are incomplete. An operator must not be left believing that nodes use TLS. */
export function peerTlsConflict(config: PeerTlsConfig): string | undefined {
  const name = config['peer.ssl.name'];
  if (!isHostName(name)) return `peer.ssl.name must be a DNS name without a wildcard, not "${name}"`;
  if (config['peer.ssl.certificate.location'] !== undefined)
    return config['peer.ssl.ca.location'] === undefined
      ? 'peer.ssl.certificate.location requires peer.ssl.ca.location'
      : undefined;
  const given = (['peer.ssl.key.location', 'peer.ssl.ca.location'] as const).find((each) => config[each] !== undefined);
  const stray = given ?? (name === defaultPeerName ? undefined : 'peer.ssl.name');
  return stray && `${stray} requires peer.ssl.certificate.location`;
}
