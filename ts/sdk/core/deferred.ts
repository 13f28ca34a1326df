/** A promise and the function that resolves it, like `Promise.withResolvers`, which Node 20 lacks. */
export function deferred<T = void>(): { readonly promise: Promise<T>; readonly resolve: (value: T | Promise<T>) => void } {
  let resolve: (value: T | Promise<T>) => void = () => undefined;
  const promise = new Promise<T>((settle) => {
    resolve = settle;
  });
  return { promise, resolve };
}
