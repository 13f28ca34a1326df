// Binds the portable core to the page's WebSocket, timers and wake-up events.

import { systemClock } from '@millrace/common/clock';
import { messageTable } from '@millrace/protocol/proto/generated/message-table';
import type { Runtime } from '../core/client.js';
import { codecLoaders } from '../core/compression/loaders.js';
import { version } from '../core/version.js';
import { page } from './page.js';
import { schemaCodec } from './schema-codec.js';
import { dial } from './websocket.js';

export const browserRuntime: Runtime = {
  name: `millrace-js/${version} browser`,
  isBrowser: true,
  dial,
  clock: systemClock,
  random: Math.random,
  codecs: codecLoaders,
  messages: schemaCodec(messageTable),
  observe: () => undefined,
  onWake,
};

/**
 * Calls `wake` when the page comes back online or becomes visible. Timers may have been suspended in the meantime, so this
 * lets the client react without waiting for a timeout. Returns a function that removes the listeners.
 */
function onWake(wake: () => void): () => void {
  const { document } = page;
  const onVisible = () => {
    if (document?.visibilityState === 'visible') wake();
  };
  page.addEventListener('online', wake);
  document?.addEventListener('visibilitychange', onVisible);
  return () => {
    page.removeEventListener('online', wake);
    document?.removeEventListener('visibilitychange', onVisible);
  };
}
