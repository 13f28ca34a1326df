import { useSignal } from '@preact/signals';
import { useEffect, useState } from 'preact/hooks';
import { follow } from '../live/http.js';
import { type Loaded, loadFailure, loading, ready } from '../live/loaded.js';
import { startPolling } from '../live/polling.js';

/** The `isFinal` of data that is loaded only once. */
export const once = () => true;

/**
 * Loads data, and refreshes it until `inputs` change or the data is final. An error that a retry cannot fix, such as an audited
 * denial, ends that too.
 */
export function useLoaded<T>(
  load: () => Promise<T>,
  inputs: readonly unknown[],
  isFinal?: (value: T) => boolean,
  pollIntervalMs = 5_000,
): Loaded<T> {
  const [loaded, setLoaded] = useState<Loaded<T>>(loading);
  useEffect(() => {
    let isCurrent = true;
    setLoaded(loading);
    const stop = startPolling(pollIntervalMs, async () => {
      try {
        const value = await load();
        if (isFinal?.(value)) stop();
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

/** Polls while there is a `load`, and starts again when `inputs` change. Unlike with `useLoaded`, a failure replaces the data. */
export function useFollowed<T>(
  load: (() => Promise<T>) | undefined,
  intervalMs: number,
  inputs: readonly unknown[] = [],
): Loaded<T> {
  const loaded = useSignal<Loaded<T>>(loading);
  useEffect(() => load && follow(load, intervalMs, loaded), inputs);
  return loaded.value;
}
