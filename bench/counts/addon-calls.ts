// Wraps the Millrace addon when this thread loads it, to observe the calls in both directions.

type Callable = (...args: unknown[]) => unknown;

const isCallable = (value: unknown): value is Callable => typeof value === 'function';

/** `onCall` runs for each call into Rust, and `onCallback` for each call from Rust into JavaScript. */
export function observeAddon(onCall: () => void, onCallback: () => void): void {
  const observed = (target: Callable, observe: () => void): Callable =>
    new Proxy(target, {
      apply: (_target, receiver, args) => {
        observe();
        return target.apply(
          receiver,
          args.map((arg) => (isCallable(arg) ? observed(arg, onCallback) : arg)),
        );
      },
    });
  // Wraps the functions of `holder`, and the methods of those that are classes.
  const wrap = (holder: object) => {
    for (const [name, { value }] of Object.entries(Object.getOwnPropertyDescriptors(holder))) {
      if (!isCallable(value) || name === 'constructor') continue;
      wrap(value.prototype ?? {});
      Object.assign(holder, { [name]: observed(value, onCall) });
    }
  };
  const { dlopen } = process;
  process.dlopen = (module, file, ...flags) => {
    dlopen(module, file, ...flags);
    if (file.endsWith('/millrace.node')) wrap((module as NodeJS.Module).exports);
  };
}
