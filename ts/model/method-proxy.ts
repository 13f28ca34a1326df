/** Returns an object with every method of `Api`. Each passes its name and its arguments to `forward`. */
export function methodProxy<Api>(forward: (method: string, args: unknown[]) => unknown): Api {
  // An object with a `then` method would be mistaken for a promise.
  const get = (_: object, method: string) => (method === 'then' ? undefined : (...args: unknown[]) => forward(method, args));
  return new Proxy({}, { get }) as Api;
}

/** Calls the method that a `methodProxy` has named. */
export function callMethod(target: object, method: string, args: readonly unknown[]): unknown {
  return Reflect.apply(Reflect.get(target, method), target, args);
}
