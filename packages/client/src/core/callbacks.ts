/**
 * Calls an application callback. By default, what it throws is rethrown as an uncaught exception, after the SDK has finished its
 * current work.
 */
export function invokeCallback<T>(callback: ((argument: T) => void) | undefined, argument: T, onThrown = throwUncaught): void {
  try {
    callback?.(argument);
  } catch (error) {
    onThrown(error);
  }
}

export function throwUncaught(error: unknown): void {
  queueMicrotask(() => {
    throw error;
  });
}

/**
 * The second argument of a handler. Node creates a controller's signal on first use, which is slow, and many handlers never use
 * it.
 */
export function lazySignal(controller: AbortController): { readonly signal: AbortSignal } {
  return {
    get signal() {
      return controller.signal;
    },
  };
}

export const warn = ({ message }: Pick<Error, 'message'>) => console.warn(`millrace: ${message}`);
