import { workerData } from 'node:worker_threads';
import { failed, ok, type Result } from '@millrace/common/result';
import type { GatewaySettings } from '../gateway/settings.js';
import { fallbackReason, loadServerLibrary, serverProblem, type Uws } from '../native/server-library.js';

/** The `workerData` of a data thread: the settings that it needs before its first message arrives. */
export type DataThreadData = Pick<GatewaySettings, 'httpServer'>;

// Loaded together with the thread's modules, while the main thread is still recovering the data directory. With
// http-server=node, none of the library's code runs.
const isExcluded = (workerData as DataThreadData | null)?.httpServer === 'node';
const loaded = isExcluded ? failed('it is excluded by http-server=node') : await loadServerLibrary();

export interface HttpChoice {
  /** uWebSockets.js, or `undefined` to use node:http. */
  readonly library: Uws | undefined;
  /** The log line that reports the choice. */
  readonly message: string;
}

/** Chooses the HTTP server. Fails if a setting requires uWebSockets.js and it cannot be used. */
export function chooseHttpServer({ httpServer }: GatewaySettings): Result<HttpChoice, string> {
  if (httpServer === 'node')
    return ok({ library: undefined, message: 'serving HTTP with node:http, as the http-server setting requires' });
  if (loaded.ok) return ok({ library: loaded.value, message: 'serving HTTP with uWebSockets.js' });
  if (httpServer === 'library') {
    return failed(`http-server=library needs ${serverProblem(loaded.error)}. Without that setting, the node runs on node:http`);
  }
  const cost = 'HTTP requests take more CPU, and Kafka and WebSocket traffic is not affected';
  return ok({
    library: undefined,
    message: `serving HTTP with node:http, because ${fallbackReason(loaded.error)}. ${cost}. docs/operating/install.md says how to install the library`,
  });
}
