import type { ExitReason } from '../../model/exit-codes.js';
import { type Address, formatAddress } from '../../model/quantities.js';
import { type Client, connect, MillraceError } from '../../sdk/node/index.js';
import type { Terminal } from '../command.js';
import { parseBootstrap } from './bootstrap.js';
import { reportConnectionChanges } from './connection-status.js';
import { withNextStep } from './next-step.js';
import { explainMissingGateway } from './no-gateway.js';
import { probe } from './probe.js';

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

/** Checks that `bootstrap` is a gateway, then runs `use`. Failures are printed with a suggested next step. */
export async function withGateway(
  bootstrap: string,
  terminal: Terminal,
  use: (address: Address) => Promise<ExitReason>,
): Promise<ExitReason> {
  const address = parseBootstrap(bootstrap);
  // Probe first. If the address is not a gateway, the WebSocket handshake would fail without revealing why.
  const probeResult = await probe(address);
  if (probeResult.kind !== 'gateway') {
    terminal.error(`millrace: ${await explainMissingGateway(address, probeResult)}\n`);
    return 'failed';
  }
  try {
    return await use(address);
  } catch (error) {
    return reportError(error, terminal);
  }
}

/** Connects a client, runs `use`, and closes the client. */
export function withClient(
  bootstrap: string,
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
