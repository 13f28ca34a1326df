import { jsonOf, poll } from './http.js';
import { type Loaded, loadFailure, ready } from './loaded.js';
import { startPolling } from './polling.js';

/** Keeps `target` at the latest response of a REST route, or its failure. Returns a function that stops the polling. */
export function follow<T>(path: string, intervalMs: number, target: { value: Loaded<T> }): () => void {
  return startPolling(intervalMs, async () => {
    target.value = await poll(path)
      .then(jsonOf<T>)
      .then(ready, loadFailure);
  });
}
