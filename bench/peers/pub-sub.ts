import type { Server } from '../harness/child-server.js';
import { centrifugoWire, type LoadOptions, type LoadSpec, natsWire } from '../load/wires.js';
import { centrifugoVersion, startCentrifugo } from './centrifugo.js';
import { natsVersion, startNats } from './nats.js';
import type { Peer } from './outcome.js';

export interface PubSubPeer {
  /** The prefix of its metric names. */
  readonly name: 'nats' | 'centrifugo';
  start(cache: string, directory: string): Promise<Peer<Server & { readonly port: number }>>;
  wire(options: LoadOptions): LoadSpec;
}

/** Servers that push to live subscribers and store nothing. They may be unavailable on a machine. */
export const pubSubPeers: readonly PubSubPeer[] = [
  // NATS uses its native protocol, which is cheaper for it than WebSocket.
  { name: 'nats', start: startNats, wire: natsWire },
  { name: 'centrifugo', start: startCentrifugo, wire: centrifugoWire },
];

export const pubSubPeersDescription = `NATS core ${natsVersion} over its own protocol, Centrifugo ${centrifugoVersion} over WebSocket`;
