/**
 * Calls an application callback. If it throws, the error is rethrown as an uncaught exception, after the SDK has finished its
 * current work.
 */
export function invokeCallback<T>(callback: ((argument: T) => void) | undefined, argument: T): void {
  try {
    callback?.(argument);
  } catch (error) {
    throwUncaught(error);
  }
}

export function throwUncaught(error: unknown): void {
  queueMicrotask(() => {
    throw error;
  });
}
