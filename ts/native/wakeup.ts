// Lets one thread wake another through Node's event loop. A doorbell is an eventfd with a flag. A thread that has run out of work
// watches its doorbell, and another thread rings it after putting work into one of their shared queues.

import { orThrow } from './failure.js';
import type { BindingDoorbell, BindingWakeup } from './generated/addon.js';
import { loadAddon } from './load.js';

/**
 * Creates a doorbell that any thread can open by `id`. It exists until its last holder is gone, so the code that starts the
 * threads must keep it.
 */
export function createDoorbell(): BindingDoorbell {
  const doorbell = loadAddon().createDoorbell();
  if (typeof doorbell === 'string') throw new Error(`failed to create a doorbell: ${doorbell}`);
  return doorbell;
}

export function openDoorbell(id: number): BindingDoorbell {
  const doorbell = loadAddon().openDoorbell(id);
  if (doorbell === null) throw new Error(`doorbell ${id} no longer exists`);
  return doorbell;
}

/**
 * Calls back on this thread once per wake-up, and keeps the event loop alive until closed. A doorbell may have only one
 * watcher.
 */
export function watchDoorbell(doorbell: BindingDoorbell, callback: () => void): BindingWakeup {
  return orThrow(loadAddon().watchDoorbell(doorbell, callback));
}

/** Like `watchDoorbell`, for the eventfd of an `Io`. The descriptor is duplicated, so its owner may close it first. */
export function watchEvent(descriptor: number, callback: () => void): BindingWakeup {
  return orThrow(loadAddon().watchEvent(descriptor, callback));
}
