// Minimal declarations of the browser globals that this package uses, so that the project type-checks without the full DOM
// library.

import type { GatewayAddresses } from '../core/client.js';

export interface BrowserSocket {
  binaryType: string;
  onopen: (() => void) | null;
  onmessage: ((message: { readonly data: unknown }) => void) | null;
  onclose: ((closed: { readonly code: number; readonly reason: string }) => void) | null;
  send(bytes: Uint8Array): void;
  close(code: number, reason: string): void;
}

interface Target {
  addEventListener(name: string, callback: () => void): void;
  removeEventListener(name: string, callback: () => void): void;
}

interface Page extends Target {
  readonly WebSocket: new (url: string, protocols: string[]) => BrowserSocket;
  readonly location?: { readonly protocol: string; readonly host: string };
  readonly document?: Target & { readonly visibilityState: string };
}

export const page = globalThis as unknown as Page;

/**
 * Completes gateway addresses as a link would be. A path, or no address at all, means the page's own host. Browsers let an https
 * page connect without TLS only to the local machine, so on such a page any other host without a scheme gets `https://`.
 */
export function onPage(addresses?: GatewayAddresses): GatewayAddresses {
  const { location } = page;
  if (location === undefined) return addresses ?? '127.0.0.1:9080';
  const complete = (address: string) => {
    if (typeof address !== 'string') return address;
    if (address.startsWith('/')) return `${location.protocol}//${location.host}${address}`;
    return location.protocol === 'https:' && !/:\/\/|^(127\.|localhost\b|\[::1])/.test(address) ? `https://${address}` : address;
  };
  const list = typeof addresses === 'string' ? addresses.split(',').map((one) => one.trim()) : (addresses ?? ['/']);
  return Array.isArray(list) ? list.map(complete) : list;
}
