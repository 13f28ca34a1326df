// Chooses the node that a command talks to, by probing the gateways (HTTP and WebSocket listeners) at the bootstrap addresses.
// The probes overlap: if the first address has not responded after 500 ms, the second is probed as well, and the first to respond
// as a gateway wins. So a frozen node costs 500 ms instead of a whole timeout.

import type { GatewayAddress } from './bootstrap.js';
import { type ProbeResult, probe } from './probe.js';

export type ProbeFailure = readonly [GatewayAddress, Exclude<ProbeResult, { kind: 'gateway' }>];

/** How long an address may take to respond before the next one is probed as well. */
const headStartMs = 500;

/**
 * Returns the first address to respond as a gateway, or else why none did. A node that is cut off from its cluster is chosen
 * only if no other responds in time, and is then passed to `onIsolated`.
 * Probing comes before the WebSocket handshake, which would fail without revealing why.
 */
export async function findGateway(
  addresses: readonly GatewayAddress[],
  onIsolated?: (address: GatewayAddress) => void,
): Promise<GatewayAddress | readonly ProbeFailure[]> {
  const search = new AbortController();
  const results = new Map<GatewayAddress, ProbeResult>();
  const gateway = (isIsolated: boolean) =>
    [...results].find(([, result]) => result.kind === 'gateway' && result.isIsolated === isIsolated)?.[0];
  let onResult: () => void = () => undefined;
  /** Resolves at the next result, or after the time given. */
  const progress = (timeoutMs?: number) =>
    new Promise<void>((resolve) => {
      const timer = timeoutMs === undefined ? undefined : setTimeout(resolve, timeoutMs);
      onResult = () => {
        clearTimeout(timer);
        resolve();
      };
    });
  for (const address of addresses) {
    void probe(address, search.signal).then((result) => {
      results.set(address, result);
      onResult();
    });
    await progress(headStartMs);
    if (gateway(false) !== undefined) break;
  }
  while (results.size < addresses.length && (gateway(false) ?? gateway(true)) === undefined) await progress();
  search.abort();
  const failures = addresses.flatMap((address): readonly ProbeFailure[] => {
    const result = results.get(address);
    return result === undefined || result.kind === 'gateway' ? [] : [[address, result]];
  });
  const connected = gateway(false);
  const isolated = gateway(true);
  if (connected === undefined && isolated !== undefined) onIsolated?.(isolated);
  return connected ?? isolated ?? failures;
}
