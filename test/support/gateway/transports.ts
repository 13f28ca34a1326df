import { loadServerLibrary } from '../../../ts/native/server-library.js';

// The server implementations that tests can run on this system. Where uWebSockets.js does not load, the variants that need
// it are left out, and `npm test` reports that as a skip (`partlyNeeds` in tools/stages/table.ts).

const loaded = await loadServerLibrary();
if (!loaded.ok) console.warn(`Leaving out the tests that need uWebSockets.js, which does not load: ${loaded.error}`);

export const library = loaded.ok ? loaded.value : undefined;

/**
 * - `native`: native sockets for WebSockets, and node:http for HTTP, as in the packages. This is the default.
 * - `library-http`: native sockets for WebSockets, and uWebSockets.js for HTTP, as in a clone.
 */
export type Transport = 'native' | 'library-http';

/** One transport for each HTTP server behind the native listener. */
export const httpTransports: readonly Transport[] = loaded.ok ? ['native', 'library-http'] : ['native'];
