// Connects a command to its cluster. Each `with…` function runs the command's body, prints an SDK error with a suggested next
// step, and returns the reason for the exit code. They build on each other: `withAddresses` resolves the addresses and the
// credentials, `withGateway` also finds a node whose gateway (its HTTP and WebSocket listener) responds, and `withClient` also
// opens an SDK client.

import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { AuthorizationError, type Client, ConnectionError, connect, MillraceError } from '@millrace/client';
import { isNotFound } from '@millrace/client/internal/registry/errors';
import { formatAddress, isLoopback } from '@millrace/common/quantities';
import type { ExitReason } from '../../model/exit-codes.js';
import { failWith, type Terminal } from '../command.js';
import { type Addresses, bootstrapAddresses, type ClientOptions, type GatewayAddress } from './bootstrap.js';
import { credentialsOf } from './credentials.js';
import { findGateway } from './find-gateway.js';
import { explainMissingGateway } from './no-gateway.js';
import { chooseConnection } from './profiles.js';

/** Suggested next steps for server errors whose message does not include one. */
const steps: Readonly<Record<string, string>> = {
  'topic-exists': 'inspect it with millrace topic describe, or change it with millrace topic alter',
  'invalid-replication-factor': 'list the available nodes with millrace cluster status',
  'offset-out-of-range': 'see the valid offsets with millrace topic describe, or use --from beginning or --from end',
  'storage-failed':
    "check the node's log for the cause, then restart the node; other data is still readable (use --partition N if only one partition of a topic is damaged)",
  'corrupt-log':
    'skip the damaged batch with --partition N --from OFFSET; to find the next offset, stop the node and run millrace log dump',
  'deletion-incomplete': "millrace_shard_orphaned_partitions in the node's /metrics shows whether the files still exist",
  'disk-full': 'free up disk space, or shorten retention: millrace topic alter NAME --config retention.ms=…',
  'timed-out': 'check whether it took effect with millrace topic describe or millrace cluster status before retrying',
  'non-empty-group': 'millrace group describe lists them',
  'authentication-failed': 'log in with --user and its password (or MILLRACE_USER and MILLRACE_PASSWORD), or with --token-file',
  'unknown-user': 'see millrace user list',
  'user-exists': 'change its password with millrace user set-password',
  overloaded: "retry shortly; the node's /metrics shows which resource is exhausted",
};

/** Returns the error's message, followed by what to do next if that is known. */
function withNextStep(error: MillraceError): string {
  const step = stepOf(error);
  // Messages that Kafka clients also receive end in a full stop, as Kafka's do.
  return step === undefined ? error.message : `${error.message.replace(/\.$/, '')}; ${step}`;
}

function stepOf(error: MillraceError): string | undefined {
  if (error instanceof ConnectionError) return 'check that the node is still running, and see its log for the cause';
  if (error instanceof AuthorizationError) return 'an administrator can see why with millrace acl explain';
  if (error.message.includes('the token has expired')) return 'millrace token create --user NAME issues one';
  if (isNotFound(error)) return 'see millrace schema list';
  return steps[error.code];
}

/**
 * Reports connection loss and recovery on stderr, so that the user knows why a command is waiting while the client
 * reconnects. Returns a function that stops reporting.
 */
function reportConnectionChanges(terminal: Terminal): () => void {
  let lostUrl: string | undefined;
  const onLost = (detail: unknown) => {
    // Every failed reconnect attempt emits this event. Report only the first.
    if (lostUrl !== undefined) return;
    const { url, reason } = detail as { readonly url: string; readonly reason: string };
    lostUrl = url;
    terminal.error(`millrace: lost connection to ${new URL(url).host} (${reason}); reconnecting, press Ctrl-C to quit\n`);
  };
  const onOpen = (detail: unknown) => {
    const { url } = detail as { readonly url: string };
    if (lostUrl !== undefined) terminal.error(`millrace: reconnected${url === lostUrl ? '' : ` to ${new URL(url).host}`}\n`);
    lostUrl = undefined;
  };
  subscribe('millrace:connection.lost', onLost);
  subscribe('millrace:connection.open', onOpen);
  return () => {
    unsubscribe('millrace:connection.lost', onLost);
    unsubscribe('millrace:connection.open', onOpen);
  };
}

const connectTimeoutMs = 10_000;
/** Kept short so that Ctrl-C does not wait long for an unreachable node. */
const closeTimeoutMs = 2_000;

/** Server errors caused by an invalid argument. They exit as usage errors. */
const usageCodes: ReadonlySet<string> = new Set([
  'invalid-topic',
  'invalid-config',
  'invalid-partitions',
  'invalid-replication-factor',
  'invalid-assignment',
  'unacceptable-credential',
]);

/** Runs `use` with the bootstrap addresses and their credentials. Failures are printed with a suggested next step. */
export async function withAddresses(
  options: ClientOptions,
  terminal: Terminal,
  use: (addresses: readonly GatewayAddress[]) => Promise<ExitReason>,
): Promise<ExitReason> {
  const connection = chooseConnection(options);
  // The command line does not show which cluster the current profile stands for.
  if (connection.profile !== options.profile && terminal.isStderrTty)
    terminal.error(`millrace: using the profile ${connection.profile}\n`);
  const bootstrap = bootstrapAddresses(options, connection);
  const auth = await credentialsOf(options, connection, terminal);
  if (auth !== undefined) warnOfClearText(options, terminal, 'token' in auth ? 'the token' : 'the password');
  return use(bootstrap.map((address) => ({ ...address, auth }))).catch((error: unknown) => reportError(error, terminal));
}

/**
 * Runs `use` with a bootstrap address that is a gateway, and the remaining addresses. With `isForStatus`, a node that serves only
 * its status is used if there is no other.
 */
export function withGateway(
  options: ClientOptions,
  terminal: Terminal,
  use: (address: GatewayAddress, others: readonly GatewayAddress[]) => Promise<ExitReason>,
  { isForStatus = false } = {},
): Promise<ExitReason> {
  return withAddresses(options, terminal, async (addresses) => {
    const search = await findGateway(addresses, (address) => terminal.error(isolationWarning(address)));
    const failures = 'host' in search ? [] : search;
    for (const [address, result] of failures) terminal.error(`millrace: ${await explainMissingGateway(address, result)}\n`);
    const fallback = failures.find(([, result]) => isForStatus && result.kind === 'unavailable' && result.hasStatus);
    const found = 'host' in search ? search : fallback?.[0];
    if (found === undefined) return 'failed';
    // The addresses before the chosen one have just failed, so they come last.
    const index = addresses.indexOf(found);
    return use(found, [...addresses.slice(index + 1), ...addresses.slice(0, index)]);
  });
}

/** Warns if `secret` is about to leave this machine unencrypted. */
export function warnOfClearText(options: ClientOptions, terminal: Terminal, secret: string): void {
  const exposed = bootstrapAddresses(options).filter(({ host, ssl }) => ssl === undefined && !isLoopback(host));
  if (exposed.length === 0) return;
  terminal.error(
    `millrace: warning: ${secret} is sent to ${exposed.map(formatAddress).join(', ')} without TLS, so the network can read it; use an https:// address\n`,
  );
}

/** Like `withGateway`, for a command about a single node. Says which node it uses if there is a choice. */
export function withNode(
  options: ClientOptions,
  terminal: Terminal,
  use: (address: GatewayAddress) => Promise<ExitReason>,
): Promise<ExitReason> {
  return withGateway(options, terminal, (address, others) => {
    if (others.length > 0) terminal.error(`millrace: using the node at ${formatAddress(address)}\n`);
    return use(address);
  });
}

/** Connects a client that fails over between all bootstrap addresses, runs `use`, and closes the client. */
export function withClient(
  options: ClientOptions,
  terminal: Terminal,
  use: (client: Client, addresses: Addresses) => Promise<ExitReason>,
): Promise<ExitReason> {
  return withGateway(options, terminal, (address, others) => withClientOf([address, ...others], terminal, use));
}

export async function withClientOf(
  addresses: Addresses,
  terminal: Terminal,
  use: (client: Client, addresses: Addresses) => Promise<ExitReason>,
): Promise<ExitReason> {
  const [{ ssl = false, auth }] = addresses;
  const options = { clientId: 'millrace-cli', connectTimeoutMs, closeTimeoutMs, ssl, ...(auth && { auth }) };
  const client = await connect(addresses.map(formatAddress), options);
  const stopReporting = reportConnectionChanges(terminal);
  try {
    return await use(client, addresses);
  } finally {
    stopReporting();
    await client.close().catch(() => undefined);
  }
}

function isolationWarning(address: GatewayAddress): string {
  return (
    `millrace: warning: the node at ${formatAddress(address)} is cut off from the cluster's controller; ` +
    'what it reports may be out of date, and writes may wait until a majority of the voters is back\n'
  );
}

/** Prints an SDK error and returns the exit reason for it. */
function reportError(error: unknown, terminal: Terminal): ExitReason {
  if (!(error instanceof MillraceError)) throw error;
  return failWith(terminal, withNextStep(error), usageCodes.has(error.code) ? 'wrongUsage' : 'failed');
}
