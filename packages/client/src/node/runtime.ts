import { systemClock } from '@millrace/common/clock';
import type { Runtime } from '../core/client.js';
import { codecLoaders } from '../core/compression/loaders.js';
import { DirectConnection } from '../core/direct/direct-connection.js';
import { version } from '../core/version.js';
import { observe } from './diagnostics.js';
import { gzip } from './gzip.js';
import { dial, dialWithSsl } from './websocket.js';

/** Binds the portable core to `ws`, zlib and diagnostics channels. */
export const nodeRuntime: Runtime = {
  name: `millrace-js/${version} node/${process.versions.node}`,
  dial,
  dialWithSsl,
  clock: systemClock,
  random: Math.random,
  codecs: { ...codecLoaders, gzip: async () => gzip },
  observe,
  directConnection: DirectConnection,
  onWake: () => () => undefined,
};
