import type { MirrorChange, MirrorStatus, MirrorSummary, NewMirror } from '@millrace/protocol/admin/mirror';
import { requestAnyNode } from '../client/any-node.js';
import type { GatewayAddress } from '../client/bootstrap.js';
import { type RestRequest, requestNode } from '../client/rest.js';

export const mirrorName = { name: 'NAME', help: 'name of the mirror' };

const path = '/api/v1/mirrors';
const pathOf = (name: string) => `${path}/${encodeURIComponent(name)}`;

/** A node may first wait for the source, and then for a failover. */
async function send<T>(address: GatewayAddress, request: RestRequest): Promise<T> {
  return (await requestNode(address, { ...request, timeoutMs: 60_000 })) as T;
}

export function createMirror(address: GatewayAddress, body: NewMirror): Promise<MirrorSummary> {
  return send(address, { method: 'POST', path, body });
}

export async function listMirrors(address: GatewayAddress): Promise<readonly MirrorSummary[]> {
  return (await send<{ mirrors: MirrorSummary[] }>(address, { method: 'GET', path })).mirrors;
}

export function mirrorStatus(address: GatewayAddress, name: string): Promise<MirrorStatus> {
  return send(address, { method: 'GET', path: pathOf(name) });
}

/** Like `mirrorStatus`, through restarts and failovers. */
export async function statusFromAnyNode(addresses: readonly GatewayAddress[], name: string): Promise<MirrorStatus> {
  return (await requestAnyNode(addresses, { method: 'GET', path: pathOf(name) })) as unknown as MirrorStatus;
}

export function changeMirror(address: GatewayAddress, name: string, { action, ...body }: MirrorChange): Promise<MirrorSummary> {
  if (action === 'delete') return send(address, { method: 'DELETE', path: pathOf(name) });
  return send(address, { method: 'POST', path: `${pathOf(name)}/${action}`, body });
}
