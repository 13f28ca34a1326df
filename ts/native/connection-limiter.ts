import type { BindingConnectionLimiter, BindingSubnet } from './generated/addon.js';
import { loadAddon } from './load.js';

interface LimiterOptions {
  readonly perAddressMax?: number | undefined;
  readonly proxies?: readonly BindingSubnet[];
  readonly hasAdminListener?: boolean;
  readonly threadsCount?: number;
  readonly requiresLogin?: boolean;
}

/** Creates the limit on connected clients across all threads, in total and per address. Any thread can open it by `id`. */
export function createConnectionLimiter(
  countMax: number,
  { perAddressMax, proxies = [], hasAdminListener = false, threadsCount = 1, requiresLogin = false }: LimiterOptions = {},
): BindingConnectionLimiter {
  return loadAddon().createConnectionLimiter(
    countMax,
    perAddressMax,
    [...proxies],
    hasAdminListener,
    threadsCount,
    requiresLogin,
  );
}

export function openConnectionLimiter(id: number): BindingConnectionLimiter {
  const limiter = loadAddon().openConnectionLimiter(id);
  if (limiter === null) throw new Error(`connection limiter ${id} no longer exists`);
  return limiter;
}
