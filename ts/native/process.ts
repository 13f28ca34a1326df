import { writeSync } from 'node:fs';
import { type ExitReason, exitCodes } from '../model/exit-codes.js';
import { loadAddon } from './load.js';

/**
 * Exits the process immediately, because an invariant is broken or nothing is left to serve from. `process.exit` would
 * first stop the other threads, which may be in the middle of any operation.
 */
export function fatal(reason: ExitReason, message: string): never {
  try {
    writeSync(2, `millrace: ${message}\n`);
  } catch {
    // Writing to stderr failed because its disk is full or its reader is gone. The exit code still gives the reason.
  }
  loadAddon().endProcess(exitCodes[reason].code);
  throw new Error('unreachable: the process has exited');
}

/**
 * Makes the allocator return freed large buffers to the operating system, for the whole process. Memory budgets would not
 * hold otherwise.
 */
export function returnLargeMemory(): void {
  loadAddon().returnLargeMemory();
}

/** Pins this thread, and any thread it starts later, to one core. Returns an error message on failure. */
export function pinToCore(core: number): string | undefined {
  return loadAddon().pinToCore(core) ?? undefined;
}

/** Notifies systemd if it started this process. Returns an error message on failure. */
export function notifySupervisor(message: string): string | undefined {
  const socket = process.env['NOTIFY_SOCKET'];
  if (socket === undefined || socket === '') return undefined;
  return loadAddon().notifySystemd(socket, message) ?? undefined;
}

/** Closes the connections that wait to be accepted on these ports and, if asked to, all others, whichever thread owns them. */
export function disconnectClients(ports: readonly number[], includesAccepted: boolean): void {
  loadAddon().disconnectClients([...ports], includesAccepted);
}
