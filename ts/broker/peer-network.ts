import { ok } from '@millrace/common/result';
import type { ControlPlane } from '../cluster/control-plane.js';
import type { ControlNetwork, OpenChannel } from '../cluster/quorum/network.js';
import { dialPeer } from '../rpc/peer/dial.js';
import { FrameStream } from '../rpc/peer/frame-stream.js';
import type { AcceptedConnection } from '../rpc/peer/hello.js';
import { PeerListener } from '../rpc/peer/listener.js';
import { detach, type PeerSocket, type PeerTls } from '../rpc/peer/transport.js';

/** The largest frame is a snapshot of the metadata, which takes about 100 bytes per partition. */
const controlLimits = { frameSizeMax: 64 << 20, unsentSizeMax: 128 << 20 };

function channelOf(socket: PeerSocket): OpenChannel {
  return (events) => new FrameStream(socket, controlLimits, events);
}

/** The control plane's network, over TCP. */
export function tcpControlNetwork(tls: PeerTls | undefined, dialTimeoutMs: number): ControlNetwork {
  return {
    dial(address, hello, done) {
      void dialPeer(address, hello, tls, dialTimeoutMs).then((dialed) =>
        done(dialed.ok ? ok({ open: channelOf(dialed.value.socket), welcome: dialed.value.welcome }) : dialed),
      );
    },
  };
}

export interface PeerRouting {
  readonly controlPlane: ControlPlane;
  /** Passes a connection to the data thread of its shard. */
  adopt(connection: AcceptedConnection): void;
  onRejected(host: string, reason: string): void;
}

/** Creates the listener for the peer port. Control connections stay on this thread, and all others go to a data thread. */
export function createPeerListener(
  { controlPlane, adopt, onRejected }: PeerRouting,
  tls: PeerTls | undefined,
  handshakeTimeoutMs: number,
): PeerListener {
  return new PeerListener(
    {
      greet: (hello) => controlPlane.greet(hello),
      accept: (socket, hello) => {
        const { from, plane } = hello;
        if (plane.kind === 'control') return controlPlane.accept(hello, channelOf(socket));
        const detached = detach(socket);
        if (detached !== undefined) adopt({ ...detached, from, plane });
      },
      onRejected,
    },
    tls,
    handshakeTimeoutMs,
  );
}
