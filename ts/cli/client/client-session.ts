import type { ExitReason } from '../../model/exit-codes.js';
import { type Address, formatAddress } from '../../model/quantities.js';
import { type Client, connect, MillraceError } from '../../sdk/node/index.js';
import type { Terminal } from '../command.js';
import { bootstrapAddresses } from './bootstrap.js';
import { reportConnectionChanges } from './connection-status.js';
import { withNextStep } from './next-step.js';
import { explainMissingGateway } from './no-gateway.js';
import { type ProbeResult, probe } from './probe.js';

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
]);

/** Runs `use` with the first bootstrap address that is a gateway. Failures are printed with a suggested next step. */
export async function withGateway(
  bootstrap: string | undefined,
  terminal: Terminal,
  use: (address: Address) => Promise<ExitReason>,
): Promise<ExitReason> {
  const address = await findGateway(bootstrapAddresses(bootstrap), terminal);
  if (address === undefined) return 'failed';
  try {
    return await use(address);
  } catch (error) {
    return reportError(error, terminal);
  }
}

/** Probes each address in turn. If an address is not a gateway, the WebSocket handshake would fail without revealing why. */
async function findGateway(addresses: readonly Address[], terminal: Terminal): Promise<Address | undefined> {
  const failures: (readonly [Address, Exclude<ProbeResult, { kind: 'gateway' }>])[] = [];
  for (const address of addresses) {
    const result = await probe(address);
    if (result.kind === 'gateway') return address;
    failures.push([address, result]);
  }
  for (const [address, result] of failures) terminal.error(`millrace: ${await explainMissingGateway(address, result)}\n`);
  return undefined;
}

/** Connects a client, runs `use`, and closes the client. */
export function withClient(
  bootstrap: string | undefined,
  terminal: Terminal,
  use: (client: Client) => Promise<ExitReason>,
): Promise<ExitReason> {
  return withGateway(bootstrap, terminal, async (address) => {
    const client = await connect(formatAddress(address), { clientId: 'millrace-cli', connectTimeoutMs, closeTimeoutMs });
    const stopReporting = reportConnectionChanges(terminal);
    try {
      return await use(client);
    } finally {
      stopReporting();
      await client.close().catch(() => undefined);
    }
  });
}

/** Prints an SDK error and returns the exit reason for it. */
function reportError(error: unknown, terminal: Terminal): ExitReason {
  if (!(error instanceof MillraceError)) throw error;
  terminal.error(`millrace: ${withNextStep(error)}\n`);
  return usageCodes.has(error.code) ? 'wrongUsage' : 'failed';
}
