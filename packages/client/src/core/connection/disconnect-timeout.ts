import type { Clock } from '@millrace/common/clock';
import type { Connection } from './connection.js';

/**
 * Calls `onTimeout` once the connection has been down continuously for `timeoutMs`, counted from this call at the earliest.
 * Returns a function that cancels the watch.
 */
export function whenDisconnectedFor(connection: Connection, clock: Clock, timeoutMs: number, onTimeout: () => void): () => void {
  let cancel: (() => void) | undefined;
  const startTimer = () => {
    cancel ??= clock.after(timeoutMs, onTimeout);
  };
  const stopTimer = () => {
    cancel?.();
    cancel = undefined;
  };
  const stopListening = connection.listen({ onOpen: stopTimer, onLost: startTimer });
  if (connection.welcome === undefined) startTimer();
  return () => {
    stopTimer();
    stopListening();
  };
}

/** Waits for `work`, which must not reject, but only `closeTimeoutMs` without a connection. */
export function unlessDisconnected(
  {
    connection,
    clock,
    closeTimeoutMs,
  }: { readonly connection: Connection; readonly clock: Clock; readonly closeTimeoutMs: number },
  work: Promise<unknown>,
): Promise<void> {
  return new Promise((resolve) => void work.then(whenDisconnectedFor(connection, clock, closeTimeoutMs, resolve)).then(resolve));
}
