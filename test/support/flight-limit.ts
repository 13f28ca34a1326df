import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { onTestFinished } from 'vitest';

/** The server's bytes wait until both sides have been silent for this long, so that a client's flight is complete. */
const quietMs = 250;

/**
 * A relay that allows each connection only `roundTripsMax` round trips, and drops what its client sends later. Whatever the client
 * achieves, it has therefore achieved in that many. TCP's handshake is the first.
 */
export async function startFlightLimit(target: string) {
  const { hostname: host, port } = new URL(`tcp://${target}`);
  const sockets = new Set<Socket>();
  const server = createServer((client) => {
    const { roundTripsMax } = relay;
    const node = connect({ host, port: Number(port) });
    let [roundTrips, isNewFlight] = [1, true];
    const held: Buffer[] = [];
    const release = () => {
      if (held.length === 0) return;
      relay.received.push(Buffer.concat(held));
      client.write(Buffer.concat(held.splice(0)));
      isNewFlight = true;
    };
    const timer = setTimeout(release, Number.isFinite(roundTripsMax) ? quietMs : 0);
    client.on('data', (chunk: Buffer) => {
      if (isNewFlight) roundTrips += 1;
      isNewFlight = false;
      if (roundTrips > roundTripsMax) return;
      node.write(chunk);
      timer.refresh();
    });
    node.on('data', (chunk: Buffer) => {
      held.push(chunk);
      timer.refresh();
    });
    for (const socket of [client, node]) sockets.add(socket.setNoDelay().on('error', () => undefined));
    client.on('close', () => node.end());
    node.on('close', () => client.end(Buffer.concat(held.splice(0))));
  });
  await once(server.listen(0, host), 'listening');
  onTestFinished(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  const relay = {
    address: `${host}:${(server.address() as AddressInfo).port}`,
    /** Applies to the connections that open from now on. */
    roundTripsMax: Number.POSITIVE_INFINITY,
    /** The server's flights. */
    received: [] as Buffer[],
  };
  return relay;
}
