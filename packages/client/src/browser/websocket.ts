import { rejectedHeader } from '@millrace/protocol/errors';
import { protocolsWith } from '@millrace/protocol/websocket';
import type { Dial } from '../core/connection/transport.js';
import { type BrowserSocket, page } from './page.js';

export const dial: Dial = (url, events, hello) => {
  const socket: BrowserSocket = new page.WebSocket(url, protocolsWith(hello));
  const closing = new AbortController();
  let hasOpened = false;
  socket.binaryType = 'arraybuffer';
  socket.onopen = () => {
    hasOpened = true;
    events.onOpen();
  };
  socket.onmessage = ({ data }) => {
    if (data instanceof ArrayBuffer) events.onMessage(new Uint8Array(data));
  };
  // There is no `onerror` handler: browsers do not expose the cause of an error, and a close event always follows.
  socket.onclose = async ({ code, reason }) => {
    const rejection = hasOpened || !isCrossOrigin(url) ? undefined : await fetchRejection(url, closing.signal);
    if (closing.signal.aborted) return;
    events.onClose(rejection === undefined ? { code, reason } : { code, reason: rejection, isRejected: true });
  };
  return {
    hasSentHello: hello !== undefined,
    send: (bytes) => socket.send(bytes),
    close: (code, reason) => {
      closing.abort();
      socket.onopen = null;
      socket.onmessage = null;
      socket.onclose = null;
      socket.close(code, reason);
    },
  };
};

function isCrossOrigin(url: string): boolean {
  const { location } = page;
  return location !== undefined && !url.replace(/^ws/, 'http').startsWith(`${location.protocol}//${location.host}/`);
}

/**
 * Returns the node's explanation if it rejects this page. A browser reports a rejected handshake exactly like an unreachable
 * server, so this repeats the request over plain HTTP, where the node lets the page read the rejection.
 */
async function fetchRejection(url: string, signal: AbortSignal): Promise<string | undefined> {
  try {
    const response = await fetch(new URL('healthz', url.replace(/^ws/, 'http')), { signal });
    return response.headers.has(rejectedHeader) ? (await response.text()).trim() : undefined;
  } catch {
    return undefined;
  }
}
