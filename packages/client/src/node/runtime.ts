import { channel } from 'node:diagnostics_channel';
import { promisify } from 'node:util';
import * as zlib from 'node:zlib';
import { systemClock } from '@millrace/common/clock';
import { decodeServerMessage, encodeClientMessage } from '@millrace/protocol/proto/messages';
import type { Runtime } from '../core/client.js';
import type { Codec } from '../core/compression/codec.js';
import { codecLoaders } from '../core/compression/loaders.js';
import { DirectConnection } from '../core/direct/direct-connection.js';
import type { Observer } from '../core/observer.js';
import { version } from '../core/version.js';
import { dial, dialWithSsl } from './websocket.js';

const compress = promisify<Uint8Array, Buffer>(zlib.gzip);
const decompress = promisify<Uint8Array, zlib.ZlibOptions, Buffer>(zlib.gunzip);

/** Gzip on Node's thread pool, so that it does not block the event loop. */
const gzip: Codec = {
  compress,
  decompress: (bytes, sizeMax) => decompress(bytes, { maxOutputLength: sizeMax }),
};

/** Publishes each event to the diagnostics channel `millrace:<event name>`. Without a subscriber, the cost is one lookup. */
const observe: Observer = (name, detail) => {
  const events = channel(`millrace:${name}`);
  if (events.hasSubscribers) events.publish(detail);
};

/** Binds the portable core to `ws`, zlib and diagnostics channels. */
export const nodeRuntime: Runtime = {
  name: `millrace-js/${version} node/${process.versions.node}`,
  dial,
  dialWithSsl,
  clock: systemClock,
  random: Math.random,
  codecs: { ...codecLoaders, gzip: async () => gzip },
  messages: { encode: encodeClientMessage, decode: decodeServerMessage },
  observe,
  directConnection: DirectConnection,
  onWake: () => () => undefined,
};
