import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';

/**
 * What happens to a client's next request.
 * - `lost response`: the node handles it, and the connection breaks in place of the response.
 * - `late response`: the node handles it, and the link holds the responses until `release`.
 * - `late request`: the connection breaks for the client, and the node gets the request only at `release`, after any retry.
 */
export const linkFaults = ['lost response', 'late response', 'late request'] as const;
export type LinkFault = (typeof linkFaults)[number];

/** A TCP proxy for one client that has one request in flight. Each new connection goes to the next of `targets` (host:port). */
export async function startLossyLink(targets: readonly string[]) {
  const sockets = new Set<Socket>();
  let armed: LinkFault | undefined;
  let connectionsCount = 0;
  const releases: (() => void)[] = [];
  const server = createServer({ noDelay: true }, (near) => {
    const { hostname: host, port } = new URL(`tcp://${targets[connectionsCount++ % targets.length]}`);
    const far = connect({ host, port: Number(port), noDelay: true });
    let fault: LinkFault | undefined;
    near.on('data', (bytes) => {
      if (fault !== undefined || armed === undefined) return void far.write(bytes);
      [fault, armed] = [armed, undefined];
      link.counts[fault]++;
      if (fault === 'late request') {
        near.destroy();
        return void releases.push(() => far.write(bytes, () => setTimeout(() => far.destroy(), 1000).unref()));
      }
      far.write(bytes);
      if (fault === 'lost response') return;
      far.pause();
      releases.push(() => {
        fault = undefined;
        far.resume();
      });
    });
    far.on('data', (bytes) => (fault === 'lost response' ? near.destroy() : near.write(bytes)));
    // A connection with a late request stays open for the node, as if the client's FIN were late too.
    near.on('close', () => fault === 'late request' || far.destroy());
    far.on('close', () => near.destroy());
    for (const socket of [near, far]) sockets.add(socket.on('error', () => undefined).on('close', () => sockets.delete(socket)));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const link = {
    address: `127.0.0.1:${(server.address() as AddressInfo).port}`,
    /** How many requests each fault has hit. */
    counts: { 'lost response': 0, 'late response': 0, 'late request': 0 },
    arm: (fault: LinkFault | undefined) => {
      armed = fault;
    },
    /** Delivers what the link has held back. */
    release: () => {
      for (const release of releases.splice(0)) release();
    },
    close: () => {
      server.close();
      for (const socket of sockets) socket.destroy();
    },
  };
  return link;
}
