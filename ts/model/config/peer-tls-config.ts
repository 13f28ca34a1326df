// The broker settings for mutual TLS between nodes.

import { isHostName } from '@millrace/common/quantities';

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
