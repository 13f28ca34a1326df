import { rejectedHeader } from '@millrace/protocol/errors';
import { protocolsWith } from '@millrace/protocol/websocket';
import { type CloseInfo, type Dial, refusal } from '../core/connection/transport.js';
import { type BrowserSocket, page } from './page.js';

// The browser's implementation of `Dial` (../core/connection/transport.ts), which opens one WebSocket to a node's gateway. The
// `hello` is the protocol's first message. It is sent with the upgrade request, among the subprotocols, to save a round trip.

/**
 * The URLs at which a WebSocket has opened before. A later failure there is an outage and not a wrong address, so `explain` is
 * skipped: its extra request, made by every open page, would add load during the outage.
 */
const working = new Set<string>();

export const dial: Dial = (url, events, hello) => {
  const socket: BrowserSocket = new page.WebSocket(url, protocolsWith(hello));
  const closing = new AbortController();
  socket.binaryType = 'arraybuffer';
  socket.onopen = () => {
    working.add(url);
    events.onOpen();
  };
  socket.onmessage = ({ data }) => {
    if (data instanceof ArrayBuffer) events.onMessage(new Uint8Array(data));
  };
  // There is no `onerror` handler: browsers do not expose the cause of an error, and a close event always follows.
  socket.onclose = async ({ code, reason }) => {
    const explained = working.has(url) ? undefined : await explain(url, closing.signal);
    if (closing.signal.aborted) return;
    events.onClose(explained ?? { code, reason });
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

/**
 * Finds out why a WebSocket did not open. A browser reports a refused handshake exactly like an unreachable server, so this repeats
 * the request over plain HTTP. Unlike a GET, a POST always has the Origin header that the handshake had.
 */
async function explain(url: string, signal: AbortSignal): Promise<CloseInfo | undefined> {
  const post = (mode: 'cors' | 'no-cors') => fetch(url.replace(/^ws/, 'http'), { method: 'POST', mode, signal });
  try {
    const response = await post('cors');
    const text = response.headers.get('content-type')?.startsWith('text/plain') ? await response.text() : '';
    if (response.status !== 426) return refusal(url, response.status, text, response.headers.has(rejectedHeader));
    const causes = 'a proxy does not pass on the Upgrade and Connection headers, or the node has too many connections';
    return { code: 1006, reason: `${url} leads to a gateway, but its WebSocket did not open: either ${causes}` };
  } catch {
    // A node lets every page read its response, so one that this page may not read comes from another server.
    const reason = `${url} responds, but not as a gateway; check the path, and that the proxy can reach a node`;
    return post('no-cors').then(
      () => ({ code: 1006, reason }),
      () => undefined,
    );
  }
}
