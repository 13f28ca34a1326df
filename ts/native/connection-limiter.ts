import type { BindingConnectionLimiter } from './generated/addon.js';
import { loadAddon } from './load.js';

/** Creates the limit on connected clients across all threads, in total and per address. Any thread can open it by `id`. */
export function createConnectionLimiter(countMax: number, perAddressMax = countMax): BindingConnectionLimiter {
  return loadAddon().createConnectionLimiter(countMax, perAddressMax);
}

export function openConnectionLimiter(id: number): BindingConnectionLimiter {
  const limiter = loadAddon().openConnectionLimiter(id);
  if (limiter === null) throw new Error(`connection limiter ${id} no longer exists`);
  return limiter;
}
