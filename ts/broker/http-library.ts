import type { GatewaySettings } from '../gateway/settings.js';
import { failed, ok, type Result } from '../model/result.js';
import { loadServerLibrary, serverProblem, type Uws } from '../native/server-library.js';

// Loaded together with the thread's modules, while the main thread is still recovering the data directory.
const loaded = await loadServerLibrary();

export interface HttpChoice {
  /** uWebSockets.js, or `undefined` to use node:http. */
  readonly library: Uws | undefined;
  /** The log line that reports the choice. */
  readonly message: string;
}

/** Chooses the HTTP server. Fails if a setting requires uWebSockets.js and it cannot be used. */
export function chooseHttpServer({ httpServer, webSockets }: GatewaySettings): Result<HttpChoice, string> {
  if (httpServer === 'node') {
    return webSockets === undefined
      ? failed('websocket-implementation=library cannot be combined with http-server=node; remove one of them')
      : ok({ library: undefined, message: 'serving HTTP with node:http, as the http-server setting requires' });
  }
  if (loaded.ok) return ok({ library: loaded.value, message: 'serving HTTP with uWebSockets.js' });
  if (webSockets === undefined || httpServer === 'library') {
    const setting = webSockets === undefined ? 'websocket-implementation' : 'http-server';
    return failed(`${setting}=library needs ${serverProblem(loaded.error)}. Without that setting, the node runs on node:http`);
  }
  return ok({
    library: undefined,
    message: `serving HTTP with node:http, because uWebSockets.js does not load: ${loaded.error}`,
  });
}
