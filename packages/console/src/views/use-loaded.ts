import { useEffect, useState } from 'preact/hooks';
import { type Loaded, loadFailure, loading, ready } from '../live/loaded.js';
import { startPolling } from '../live/polling.js';

const pollIntervalMs = 5_000;

/** Loads data, and refreshes it until `inputs` change. An error that a retry cannot fix, such as an audited denial, ends that. */
export function useLoaded<T>(load: () => Promise<T>, inputs: readonly unknown[]): Loaded<T> {
  const [loaded, setLoaded] = useState<Loaded<T>>(loading);
  useEffect(() => {
    let isCurrent = true;
    setLoaded(loading);
    const stop = startPolling(pollIntervalMs, async () => {
      try {
        const value = await load();
        if (isCurrent) setLoaded(ready(value));
      } catch (error) {
        const { retriable } = error as { retriable?: boolean };
        if (!retriable) stop();
        if (isCurrent) setLoaded((before) => (retriable && before.is === 'ready' ? before : loadFailure(error)));
      }
    });
    return () => {
      isCurrent = false;
      stop();
    };
  }, inputs);
  return loaded;
}
