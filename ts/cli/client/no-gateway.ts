// The error message for a bootstrap address at which probe.ts found no gateway, which is a node's HTTP and WebSocket listener. It
// recognizes the usual mistakes, such as giving the Kafka port or leaving out https://, and looks for the right address.

import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { apacheKafkaHint, findGatewayViaKafka } from '@millrace/client/internal/node/kafka-port';
import { formatAddress, parseAddress } from '@millrace/common/quantities';
import { requestedDirectories } from '../settings.js';
import { defaultGateway, type GatewayAddress } from './bootstrap.js';
import { type ProbeResult, probe } from './probe.js';

/** Builds the message that explains why an address is not a usable gateway, and what to try instead. */
export async function explainMissingGateway(
  address: GatewayAddress,
  found: Exclude<ProbeResult, { kind: 'gateway' }>,
): Promise<string> {
  const at = formatAddress(address);
  if (found.kind === 'rejected') return `${at} rejected the request: ${found.text}`;
  if (found.kind === 'unavailable') return `the node at ${at} is not ready; ${found.text}`;
  if (found.kind === 'silent') return `${at} did not respond within 3 s; check the address, the network and the node's load`;
  if (found.kind === 'tls') return `${at} uses TLS; use --bootstrap https://${at}`;
  if (found.kind === 'tls-failed') return `TLS with ${at} failed (${found.code}); ${tlsHint(found.code, address)}`;
  const alternative = await findOtherGateway(address, found.kind === 'kafka' ? await findGatewayViaKafka(address) : undefined);
  const hint =
    alternative === undefined ? defaultHint(found.kind) : `found a gateway at ${alternative}, use --bootstrap ${alternative}`;
  return `${describeProbeResult(at, found)}; ${hint}`;
}

function tlsHint(code: string, { ssl }: GatewayAddress): string {
  if (code.includes('ALERT')) return 'the node may need a valid client certificate: pass --ssl-cert and --ssl-key';
  if (code === 'ECONNRESET')
    return 'the node may be starting or at a connection limit, or this may be its Kafka port; check the address and its log';
  if (code.includes('ALTNAME')) return "use a host name or address that the node's certificate lists";
  if (code === 'CERT_HAS_EXPIRED') return "renew the node's certificate";
  if (/CERT|SIGNATURE/.test(code) && ssl?.ca !== undefined)
    return "no authority in the file of --ssl-ca has signed the node's certificate; use this cluster's ca.pem";
  if (/CERT|SIGNATURE/.test(code)) return "to trust the node's certificate, pass the PEM file of its authority with --ssl-ca";
  return 'if this gateway does not use TLS, give its address with http://';
}

function describeProbeResult(
  at: string,
  found: Extract<ProbeResult, { kind: 'unreachable' | 'kafka' | 'http' | 'unknown' }>,
): string {
  switch (found.kind) {
    case 'unreachable':
      return found.code === 'ECONNREFUSED' ? `nothing is listening at ${at}` : `cannot reach ${at} (${found.code})`;
    case 'kafka':
      return `${at} is a Kafka port, not a Millrace gateway`;
    case 'http':
      return `${at} is a web server, but not a Millrace gateway`;
    case 'unknown':
      return `the service at ${at} is not a Millrace gateway`;
  }
}

function defaultHint(kind: ProbeResult['kind']): string {
  if (kind === 'unreachable') return 'start a node with: millrace start';
  const hint = `a node prints its gateway address when it is ready (default: ${defaultGateway})`;
  return kind === 'kafka' ? `${apacheKafkaHint}; ${hint}` : hint;
}

/**
 * Looks for a working gateway at another address. It tries the address that the node advertises, the one recorded in the
 * local data directory, and the default port on the same host.
 */
async function findOtherGateway(address: GatewayAddress, advertised: string | undefined): Promise<string | undefined> {
  const defaultAddress = { host: address.host, port: parseAddress(defaultGateway)?.port ?? 0 };
  const candidates = [parseAddress(advertised ?? ''), gatewayFromDataDirectory(), defaultAddress];
  for (const candidate of candidates) {
    if (candidate === undefined || formatAddress(candidate) === formatAddress(address)) continue;
    if ((await probe(candidate)).kind === 'gateway') return formatAddress(candidate);
  }
  return undefined;
}

function gatewayFromDataDirectory(): GatewayAddress | undefined {
  try {
    const file = requestedDirectories(undefined)
      .map((data) => join(data, 'node.json'))
      .find(existsSync);
    if (file === undefined) return undefined;
    const { gateway } = JSON.parse(readFileSync(file, 'utf8')) as { readonly gateway?: unknown };
    return typeof gateway === 'string' ? parseAddress(gateway.replace(/^https?:\/\//, '')) : undefined;
  } catch {
    return undefined;
  }
}
