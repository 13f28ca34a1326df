import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import type { Terminal } from '../command.js';

/**
 * Reports connection loss and recovery on stderr, so that the user knows why a command is waiting while the client
 * reconnects. Returns a function that stops reporting.
 */
export function reportConnectionChanges(terminal: Terminal): () => void {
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
