import type { HttpLibrary } from '../../../ts/model/http-library.js';
import { loadServerLibrary } from '../../../ts/native/server-library.js';

// A test run uses one HTTP server, in its own gateways and in the nodes that it starts: node:http, or uWebSockets.js under
// test/support/with-uwebsockets.mjs.

function load(): HttpLibrary {
  const loaded = loadServerLibrary();
  if (!loaded.ok) throw new Error(`uWebSockets.js does not load: ${loaded.error}`);
  return loaded.value;
}

/** uWebSockets.js, or `undefined` in a run on node:http. */
export const library = process.env['MILLRACE_HTTP_SERVER'] === 'library' ? load() : undefined;

export const httpServerName = library === undefined ? 'node:http' : 'uWebSockets.js';
