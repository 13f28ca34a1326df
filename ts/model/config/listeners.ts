// The addresses on which a node serves clients, each with its protocol, and what a connection knows about its client.

import { type Address, formatAddress, parseAddress } from '@millrace/common/quantities';

/** Kafka's security protocols. An address without a prefix has the first. */
export const kafkaProtocols = ['PLAINTEXT', 'SSL', 'SASL_PLAINTEXT', 'SASL_SSL'] as const;
export type KafkaProtocol = (typeof kafkaProtocols)[number];

/** The protocols of the gateway. They also serve ws:// and wss://. An address without a prefix has the first. */
export const gatewayProtocols = ['http', 'https'] as const;
export type GatewayProtocol = (typeof gatewayProtocols)[number];

export type ListenerProtocol = KafkaProtocol | GatewayProtocol;

export interface ListenerAddress<P extends ListenerProtocol = ListenerProtocol> extends Address {
  readonly protocol: P;
}

/** An address as it was written, with or without a protocol. */
export interface PrefixedAddress<P extends ListenerProtocol = ListenerProtocol> extends Address {
  readonly protocol?: P;
}

export function usesTls(protocol: ListenerProtocol): boolean {
  return protocol === 'SSL' || protocol === 'SASL_SSL' || protocol === 'https';
}

/** Parses "[PROTOCOL://]HOST:PORT". The protocol must be one of `protocols`, in upper or lower case. */
export function parsePrefixedAddress<P extends ListenerProtocol>(
  text: string,
  protocols: readonly P[],
): PrefixedAddress<P> | undefined {
  const [, prefix, rest = text] = /^(\w+):\/\/(.*)$/.exec(text) ?? [];
  const address = parseAddress(rest);
  if (address === undefined || prefix === undefined) return address;
  const protocol = protocols.find((known) => known.toLowerCase() === prefix.toLowerCase());
  return protocol && { ...address, protocol };
}

/** The inverse of `parsePrefixedAddress`. It omits the default protocols. */
export function formatListener({ protocol, ...address }: PrefixedAddress): string {
  const isDefault = protocol === undefined || protocol === 'PLAINTEXT' || protocol === 'http';
  return isDefault ? formatAddress(address) : `${protocol}://${formatAddress(address)}`;
}

/** Returns the addresses that have `protocol`, in order, from a list written by `formatListener`. */
export function addressesFor(protocol: ListenerProtocol, listeners: readonly string[]): readonly Address[] {
  const isDefault = protocol === 'PLAINTEXT' || protocol === 'http';
  return listeners.flatMap((text) => {
    const found = parsePrefixedAddress(text, [protocol]);
    return found !== undefined && (isDefault || found.protocol !== undefined) ? [{ host: found.host, port: found.port }] : [];
  });
}

/** Marks the admin listener among a node's gateway addresses. */
export const adminMark = 'admin+';

/**
 * Gives each node the one gateway address that suits a client, as HOST:PORT: the https address for a client that uses TLS, and
 * otherwise the http address. It is empty if the node has no such listener. A client of an admin listener gets the other admin
 * listeners.
 */
export function withGatewaysFor<Node extends { readonly gateway: string }>(
  { isTls, isAdmin }: ListenerKind,
  nodes: readonly Node[],
): readonly Node[] {
  return nodes.map((node) => {
    const all = node.gateway.split(',');
    const admin = isAdmin ? all.filter((text) => text.startsWith(adminMark)).map((text) => text.slice(adminMark.length)) : [];
    const [address] = addressesFor(isTls ? 'https' : 'http', [...admin, ...all]);
    return { ...node, gateway: address === undefined ? '' : formatAddress(address) };
  });
}

/** What decides which of a node's gateway addresses suits a client. */
export type ListenerKind = Pick<ClientTransport, 'isTls' | 'isAdmin'>;

/** A certificate that the TLS handshake has verified against `ssl.ca.location`, and whose key the client holds. */
export interface ClientCertificate {
  /** The subject as Java's `X500Principal.getName()` writes it (RFC 2253): "CN=alice,OU=shop,O=Example". */
  readonly subject: string;
  /** The end of its validity, in milliseconds since 1970. */
  readonly expiresAtMs: number;
}

/**
 * How a client is connected. It comes from the socket, the TLS handshake and trusted proxies, never from anything that the client
 * claims.
 */
export interface ClientTransport {
  /** The client's IP address, without brackets or port. */
  readonly host: string;
  readonly isTls: boolean;
  /** `undefined` unless the listener asks for client certificates and the client has presented one. */
  readonly certificate: ClientCertificate | undefined;
  /** Set for the node's own services, which reach the gateway through a message port. */
  readonly isInProcess?: true;
  /** Set on the admin listener. */
  readonly isAdmin?: true;
  /** Set if `host` comes from a trusted proxy, and is not the address of the socket's peer. */
  readonly isForwarded?: true;
}

export const inProcessTransport: ClientTransport = { host: '127.0.0.1', isTls: false, certificate: undefined, isInProcess: true };
