// Decides a new node's addresses and settings from the options of `millrace init`.

import { isIPv6 } from 'node:net';
import { type Address, formatAddress, isLoopback } from '@millrace/common/quantities';
import type { BrokerConfig } from '../../model/config/broker-config.js';
import { configDirectoryVariable } from '../settings.js';
import { UsageError } from '../usage-error.js';
import { fileNames } from './directory.js';

export const adminName = 'admin';
export const defaultPeerPort = 9192;

/** The limits that `init` writes. They keep one address or user from monopolizing a node, but allow a load test from one host. */
export const secureLimits = {
  'connections-per-address-max': 2000,
  'quota.default.request.percentage': 50,
  'quota.default.max.connections': 8000,
} as const;

export interface NodeRequest {
  readonly nodeId: number;
  /** The value of the `data` setting, unless the data belongs beside the config file. */
  readonly data?: string | undefined;
  /** Empty if none was given. */
  readonly hosts: readonly string[];
  readonly kafkaPort: number;
  readonly gatewayPort: number;
  readonly adminPort: number | undefined;
  readonly peerPort: number | undefined;
  readonly quorum: BrokerConfig['quorum'];
  readonly join: Address | undefined;
  /** The settings of the cluster's first node. `undefined` if this is the first. */
  readonly first: BrokerConfig | undefined;
}

export type NodePlan = Readonly<ReturnType<typeof planNode>>;

const inDirectory = (name: string) => `${configDirectoryVariable}/${name}`;

export function planNode(request: NodeRequest) {
  const { nodeId, first } = request;
  if (first?.['node-id'] === nodeId) throw new UsageError(`the node in --from has the ID ${nodeId}: choose another --node-id`);
  const { quorum, join } = membershipOf(request);
  const voter = quorum?.find((each) => each.nodeId === nodeId)?.address;
  const [host = voter?.host ?? '127.0.0.1', ...aliases] = request.hosts;
  const names = [host, ...aliases];
  if (join !== undefined && !isLoopback(join.host) && isLoopback(host))
    throw new UsageError(
      `the cluster at ${formatAddress(join)} cannot reach ${host}: give this node's name or address with --host`,
    );
  const listener = (prefix: string, port: number, reachedAs: readonly string[]) =>
    `${prefix}${formatAddress({ host: bindHost(reachedAs), port })}`;
  // Port 0 stands for the bound port, so that overriding a listener needs no second option.
  const advertised = (hosts: readonly string[]) => hosts.map((each) => formatAddress({ host: each, port: 0 })).join(',');
  const peerHost = voter?.host ?? host;
  const peerPort = request.peerPort ?? voter?.port ?? (join && defaultPeerPort);
  const adminPort = request.adminPort ?? first?.['admin-gateway']?.[0]?.port;
  const settings = {
    'node-id': nodeId,
    data: request.data ?? inDirectory(fileNames.data),
    kafka: listener('SASL_SSL://', request.kafkaPort, names),
    ...(bindHost(names) !== host && { 'kafka-advertised': advertised([host]) }),
    gateway: listener('https://', request.gatewayPort, names),
    ...((bindHost(names) !== host || aliases.length > 0) && { 'gateway-advertised': advertised(names) }),
    ...(adminPort !== undefined && { 'admin-gateway': listener('https://', adminPort, names) }),
    ...(peerPort !== undefined && { peer: listener('', peerPort, [peerHost]) }),
    ...(peerPort !== undefined && voter === undefined && { 'peer-advertised': advertised([peerHost]) }),
    ...(quorum && { quorum: quorum.map((each) => `${each.nodeId}@${formatAddress(each.address)}`).join(',') }),
    ...(join && { join: formatAddress(join) }),
    'security.enable': true,
    'super.users': first?.['super.users'] ?? `User:${adminName}`,
    ...(first === undefined && { 'initial-users': inDirectory(fileNames.users) }),
    'ssl.certificate.location': inDirectory(fileNames.node),
    'peer.ssl.certificate.location': inDirectory(fileNames.peer),
    'peer.ssl.ca.location': inDirectory(fileNames.ca),
    ...secureLimits,
  };
  return {
    /** The names for the node's certificate. */
    hosts: [...new Set([...names, 'localhost', '127.0.0.1', '::1'])],
    /** The addresses that clients connect to. */
    kafka: { host, port: request.kafkaPort },
    gateway: { host, port: request.gatewayPort },
    /** The address of the admin listener, or of the gateway if there is no admin listener. */
    admin: { host, port: adminPort ?? request.gatewayPort },
    // If clients use another name for this node than the voters do, the quorum says nothing about the names of the others.
    /** The hosts where clients probably find the other voters, on the same ports as this node. */
    otherHosts:
      voter?.host === host ? [...new Set(quorum?.map(({ address }) => address.host))].filter((each) => each !== host) : [],
    /** The content of the config file. */
    settings,
  };
}

/** A further node votes if the first node's quorum lists it, and otherwise joins through the first node. */
function membershipOf({ nodeId, quorum, join, first }: NodeRequest): Pick<BrokerConfig, 'quorum' | 'join'> {
  if (join !== undefined && first === undefined)
    throw new UsageError("--join requires --from, because the cluster accepts only its own authority's certificates");
  if (first === undefined || quorum !== undefined || join !== undefined) return { quorum, join };
  if (first.quorum?.some((voter) => voter.nodeId === nodeId)) return { quorum: first.quorum, join: undefined };
  if (first.peer === undefined)
    throw new UsageError('the node in --from has no peer address: add "peer" to its config file, or pass --join or --quorum');
  const inQuorum = first.quorum?.find((voter) => voter.nodeId === first['node-id'])?.address;
  const { host, port } = first['peer-advertised'] ?? inQuorum ?? first.peer;
  return { quorum: undefined, join: { host, port: port || first.peer.port } };
}

/** A public name or address may belong to a load balancer or a NAT, so the node binds the wildcard address instead. */
function bindHost(hosts: readonly string[]): string {
  const [first] = hosts;
  if (first !== undefined && hosts.every(isLoopback)) return first;
  return hosts.some((host) => isIPv6(host)) ? '::' : '0.0.0.0';
}
