// Divides a `Network` into three zones with real delay between them. The clients are in zone 0.
//
//   a zone's hosts ── its bridge ── tap ── vde_switch ── wirefilter ── tap ── the backbone's bridge
//
// wirefilter delays packets in user space, because not every kernel has netem.

import { execFileSync, spawn } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { onTestFinished, vi } from 'vitest';
import { newDirectory } from '../../support/directory.js';

export const roundTripMs = 30;
/** A round trip crosses the uplinks of two zones twice, so it varies by up to 4 ms in either direction. */
const uplinkDelay = `${roundTripMs / 4}+1`;

export const zoneOf = (nodeId: number) => (nodeId - 1) % 3;
const bridgeOf = (zone: number) => (zone === 0 ? 'hub' : `zone${zone}`);
const ip = (command: string) => execFileSync('ip', command.split(' '));

function runUntilFinished(program: string, ...args: readonly string[]): void {
  // Both programs exit at the end of their input.
  const child = spawn(program, args, { stdio: ['pipe', 'ignore', 'inherit'] });
  onTestFinished(() => void child.kill('SIGKILL'));
}

export async function divideIntoZones(nodeIds: readonly number[]): Promise<void> {
  ip('link add backbone up type bridge');
  for (const zone of [0, 1, 2]) {
    const [inner, outer, sockets] = [`inner${zone}`, `outer${zone}`, join(await newDirectory(), 'switch')];
    if (zone > 0) ip(`link add ${bridgeOf(zone)} up type bridge`);
    for (const [tap, bridge] of Object.entries({ [inner]: bridgeOf(zone), [outer]: 'backbone' })) {
      ip(`tuntap add ${tap} mode tap`);
      ip(`link set ${tap} up txqueuelen 10000 master ${bridge}`);
    }
    runUntilFinished('vde_switch', '--hub', '--tap', inner, '--sock', sockets);
    await vi.waitUntil(() => existsSync(join(sockets, 'ctl')), { timeout: 30_000 });
    runUntilFinished('wirefilter', '-v', `${sockets}:tap://${outer}`, '-d', uplinkDelay);
  }
  for (const nodeId of nodeIds) ip(`link set node${nodeId} master ${bridgeOf(zoneOf(nodeId))}`);
}
