// The options with which a command chooses its cluster, and their conversion to addresses and TLS files. The CLI connects to a
// node's gateway, which is its HTTP and WebSocket listener, and not to its Kafka port. A profile (profiles.ts) is a saved set of
// these options. The output options `--json` and `--tsv` are here too.

import { createSecureContext } from 'node:tls';
import { type Address, parseAddress } from '@millrace/common/quantities';
import { kafkaProtocols, parsePrefixedAddress } from '../../model/config/listeners.js';
import type { Terminal } from '../command.js';
import type { OptionTable } from '../options.js';
import { UsageError } from '../usage-error.js';
import { type Credentials, credentialOptions } from './credentials.js';
import { type ClusterChoice, type Connection, chooseConnection, profileVariable } from './profiles.js';
import { readFileOfOption } from './secrets.js';

export const defaultGateway = '127.0.0.1:9080';
const variable = 'MILLRACE_BOOTSTRAP';

/** The options that a profile stores. */
export const connectionOptions = {
  bootstrap: {
    kind: 'text',
    short: 'b',
    value: 'HOST:PORT,…',
    help: `gateway addresses of one or more nodes, not their Kafka ports, with https:// in front for TLS; if a node fails, the next is used (default: $${variable}, or those of the profile, or ${defaultGateway})`,
  },
  'ssl-ca': {
    kind: 'text',
    value: 'FILE',
    help: 'use TLS, and trust the authorities in this PEM file (default: $MILLRACE_SSL_CA)',
  },
  'ssl-cert': { kind: 'text', value: 'FILE', help: 'PEM file with a client certificate (default: $MILLRACE_SSL_CERT)' },
  'ssl-key': { kind: 'text', value: 'FILE', help: 'PEM file with its key (default: $MILLRACE_SSL_KEY, or the certificate file)' },
  ...credentialOptions,
} as const satisfies OptionTable;

/** Options shared by all commands that connect to a node. */
export const clientOptions = {
  profile: {
    kind: 'text',
    value: 'NAME',
    help: `use the cluster and credentials of this profile (default, if no address is given: $${profileVariable}, or the current profile)`,
  },
  ...connectionOptions,
} as const satisfies OptionTable;

export type ClientOptions = { readonly [Name in keyof typeof clientOptions]: string | undefined };

type SslOptions = Pick<ClientOptions, 'ssl-ca' | 'ssl-cert' | 'ssl-key'>;

const sslFileNames = ['ca', 'cert', 'key'] as const;

/** The contents of the PEM files, under the names of Node's TLS options. */
type SslFiles = Partial<Record<(typeof sslFileNames)[number], string>>;

export interface GatewayAddress extends Address {
  /** Present if the gateway is reached with TLS. */
  readonly ssl?: SslFiles | undefined;
  readonly auth?: Credentials | undefined;
}

/** The address of the gateway that was found, followed by those to fall back on. */
export type Addresses = readonly [GatewayAddress, ...GatewayAddress[]];

export const jsonOption = { json: { kind: 'flag', short: 'j', help: 'print JSON' } } as const satisfies OptionTable;

/** Options shared by all commands that print a table. */
export const tableOptions = {
  ...jsonOption,
  tsv: { kind: 'flag', help: 'print tab-separated rows without a header' },
} as const satisfies OptionTable;

/**
 * Ends a command by printing `value` if --json was given, and otherwise `text`. If `text` is a function, it is called only when
 * it is printed.
 */
export function printResult(
  terminal: Terminal,
  { json }: { readonly json: boolean },
  value: unknown,
  text: string | (() => string),
): 'done' {
  terminal.out(json ? `${JSON.stringify(value)}\n` : typeof text === 'string' ? text : text());
  return 'done';
}

/** Returns the gateways to try. Either all of them use TLS, or none. */
export function bootstrapAddresses(
  options: SslOptions & ClusterChoice,
  connection = chooseConnection(options),
): readonly GatewayAddress[] {
  const origin = options.bootstrap === undefined ? variable : '--bootstrap';
  const source = connection.profile === undefined ? origin : `each address of the profile ${connection.profile}`;
  const texts = (connection.bootstrap ?? defaultGateway).split(',').map((text) => text.trim());
  const ssl = sslOf(options, connection, texts);
  return texts.map((text) => {
    const address = parseAddress(text.replace(/^(https?|wss?):\/\//, '').replace(/\/$/, ''));
    if (address !== undefined && address.port !== 0) return { ...address, ...(ssl && { ssl }) };
    throw new UsageError(`${source} must be HOST:PORT, such as ${defaultGateway}, not "${text}"`);
  });
}

/** Parses an option that lists Kafka listeners, each with an optional protocol in front. */
export function kafkaListeners(option: string, list: string) {
  return list.split(',').map((text) => {
    const address = parsePrefixedAddress(text.trim(), kafkaProtocols);
    if (address === undefined) throw new UsageError(`${option} must be a Kafka listener, such as kafka-1:9092, not "${text}"`);
    return address;
  });
}

/** TLS is used if an address or an option asks for it. Files from the environment do not override an http:// address. */
function sslOf(options: SslOptions, connection: Connection, addresses: readonly string[]): SslFiles | undefined {
  const isRequested = addresses.some((text) => /^(https|wss):/.test(text)) || sslFileNames.some((name) => options[`ssl-${name}`]);
  const plain = addresses.find((text) => /^(http|ws):/.test(text));
  if (plain !== undefined && isRequested)
    throw new UsageError(`${plain} does not use TLS, but another address or option asks for it`);
  if (plain !== undefined) return undefined;
  const files = sslFilesOf(options, connection);
  return isRequested || Object.keys(files).length > 0 ? files : undefined;
}

export function sslPathsOf(options: SslOptions, connection: Connection): SslOptions {
  const pathOf = (name: keyof SslOptions) => options[name] ?? connection[name];
  // A profile's key belongs to the profile's certificate.
  const hasOtherCertificate = connection.profile !== undefined && options['ssl-cert'] !== undefined;
  const key = hasOtherCertificate ? options['ssl-key'] : pathOf('ssl-key');
  return { 'ssl-ca': pathOf('ssl-ca'), 'ssl-cert': pathOf('ssl-cert'), 'ssl-key': key };
}

/** Reads the PEM files that the options, the environment or the profile name. */
export function sslFilesOf(options: SslOptions, connection: Connection): SslFiles {
  const files: SslFiles = {};
  const paths = sslPathsOf(options, connection);
  for (const name of sslFileNames) {
    const path = paths[`ssl-${name}`];
    if (path) files[name] = readPem(`--ssl-${name}`, path);
  }
  if (files.cert !== undefined) files.key ??= files.cert;
  try {
    createSecureContext(files);
  } catch (error) {
    throw new UsageError(`cannot use the files of --ssl-cert and --ssl-key: ${(error as Error).message}`);
  }
  return files;
}

function readPem(option: string, path: string): string {
  const text = readFileOfOption(option, path);
  // Node ignores anything else in a list of authorities, and would then only fail to verify the node's certificate.
  if (option === '--ssl-ca' && !/-----BEGIN [A-Z0-9 ]*CERTIFICATE-----/.test(text))
    throw new UsageError(`the file of ${option}, ${path}, holds no PEM certificate; millrace init writes one to ca.pem`);
  return text;
}
