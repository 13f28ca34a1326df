import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import type { Terminal } from '../command.js';

/**
 * Reports connection loss and recovery on stderr, so that the user knows why a command is waiting while the client
 * reconnects. Returns a function that stops reporting.
 */
export function reportConnectionChanges(terminal: Terminal): () => void {
  let isLost = false;
  const onLost = (detail: unknown) => {
    // Every failed reconnect attempt emits this event. Report only the first.
    if (isLost) return;
    isLost = true;
    const { url, reason } = detail as { readonly url: string; readonly reason: string };
    terminal.error(`millrace: lost connection to ${new URL(url).host} (${reason}); reconnecting, press Ctrl-C to quit\n`);
  };
  const onOpen = () => {
    if (isLost) terminal.error('millrace: reconnected\n');
    isLost = false;
  };
  subscribe('millrace:connection.lost', onLost);
  subscribe('millrace:connection.open', onOpen);
  return () => {
    unsubscribe('millrace:connection.lost', onLost);
    unsubscribe('millrace:connection.open', onOpen);
  };
}
