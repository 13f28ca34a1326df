import { type Client, connect, MillraceError } from '@millrace/client';
import { formatAddress, isLoopback } from '@millrace/common/quantities';
import type { ExitReason } from '../../model/exit-codes.js';
import type { Terminal } from '../command.js';
import { bootstrapAddresses, type ClientOptions, type GatewayAddress } from './bootstrap.js';
import { reportConnectionChanges } from './connection-status.js';
import { credentialsOf } from './credentials.js';
import { findGateway } from './find-gateway.js';
import { withNextStep } from './next-step.js';
import { explainMissingGateway } from './no-gateway.js';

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

/**
 * Runs `use` with a bootstrap address that is a gateway, and the remaining addresses. Failures are printed with a suggested next
 * step. With `isForStatus`, a node that serves only its status is used if there is no other.
 */
export async function withGateway(
  options: ClientOptions,
  terminal: Terminal,
  use: (address: GatewayAddress, others: readonly GatewayAddress[]) => Promise<ExitReason>,
  { isForStatus = false } = {},
): Promise<ExitReason> {
  const bootstrap = bootstrapAddresses(options);
  const auth = await credentialsOf(options, terminal);
  if (auth !== undefined) warnOfClearText(options, terminal, 'token' in auth ? 'the token' : 'the password');
  const addresses = bootstrap.map((address): GatewayAddress => ({ ...address, auth }));
  const search = await findGateway(addresses, (address) => terminal.error(isolationWarning(address)));
  const failures = 'host' in search ? [] : search;
  for (const [address, result] of failures) terminal.error(`millrace: ${await explainMissingGateway(address, result)}\n`);
  const fallback = failures.find(([, result]) => isForStatus && result.kind === 'unavailable' && result.hasStatus);
  const found = 'host' in search ? search : fallback?.[0];
  if (found === undefined) return 'failed';
  // The addresses before the chosen one have just failed, so they come last.
  const index = addresses.indexOf(found);
  try {
    return await use(found, [...addresses.slice(index + 1), ...addresses.slice(0, index)]);
  } catch (error) {
    return reportError(error, terminal);
  }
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
  use: (client: Client, addresses: readonly GatewayAddress[]) => Promise<ExitReason>,
): Promise<ExitReason> {
  return withGateway(options, terminal, (address, others) => withClientOf([address, ...others], terminal, use));
}

export async function withClientOf(
  addresses: readonly GatewayAddress[],
  terminal: Terminal,
  use: (client: Client, addresses: readonly GatewayAddress[]) => Promise<ExitReason>,
): Promise<ExitReason> {
  const { ssl = false, auth } = addresses[0] ?? {};
  const client = await connect(addresses.map(formatAddress), {
    clientId: 'millrace-cli',
    connectTimeoutMs,
    closeTimeoutMs,
    ssl,
    ...(auth && { auth }),
  });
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
  terminal.error(`millrace: ${withNextStep(error)}\n`);
  return usageCodes.has(error.code) ? 'wrongUsage' : 'failed';
}
