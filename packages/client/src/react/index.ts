'use client';

// `@millrace/client/react`. The application supplies the client, so this module is the same for browsers and servers.

export {
  type ConnectionStatus,
  MillraceProvider,
  type MillraceProviderProps,
  useClient,
  useConnectionStatus,
} from './provider.js';
export { type StreamOptions, type StreamResult, useStream } from './stream.js';
export { type KeyOptions, type KeyResult, type TableResult, type UseTableOptions, useKey, useTable } from './table.js';
