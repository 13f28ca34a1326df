import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';

const tickMs = 5;

/**
 * A TCP proxy that slows down the direction from `target` (host:port) to its clients. It reads without limit and queues, as the
 * buffers of a real network do, so the node sees no back-pressure. The caller's own traffic bounds that queue.
 */
export async function startSlowLink(target: string) {
  const { hostname: host, port } = new URL(`tcp://${target}`);
  const sockets = new Set<Socket>();
  const queue: { readonly to: Socket; bytes: Buffer; readonly dueMs: number }[] = [];
  let lastTickMs = performance.now();
  const deliver = () => {
    const nowMs = performance.now();
    let budget = Math.floor((link.bytesPerSecond * Math.max(nowMs - lastTickMs, 0.001)) / 1000);
    lastTickMs = nowMs;
    for (let [head] = queue; head !== undefined && head.dueMs <= nowMs && budget > 0; [head] = queue) {
      const part = head.bytes.subarray(0, Math.min(budget, head.bytes.length));
      head.to.write(part);
      link.deliveredSize += part.length;
      budget -= part.length;
      head.bytes = head.bytes.subarray(part.length);
      if (head.bytes.length === 0) queue.shift();
    }
  };
  const server = createServer({ noDelay: true }, (near) => {
    const far = connect({ host, port: Number(port), noDelay: true });
    link.connectionsCount++;
    near.pipe(far);
    far.on('data', (bytes: Buffer) => queue.push({ to: near, bytes, dueMs: performance.now() + link.latencyMs }));
    for (const socket of [near, far]) {
      sockets.add(socket);
      socket.on('error', () => undefined).on('close', () => (socket === near ? far : near).destroy());
    }
  });
  await once(server.listen(0, host), 'listening');
  const link = {
    address: `${host}:${(server.address() as AddressInfo).port}`,
    /** 0 holds everything back, which a client cannot tell from having been frozen. */
    bytesPerSecond: Number.POSITIVE_INFINITY,
    latencyMs: 0,
    deliveredSize: 0,
    /** The connections accepted so far. */
    connectionsCount: 0,
    dropConnections: () => {
      for (const socket of sockets) socket.destroy();
    },
    close: () => {
      clearInterval(timer);
      server.close();
      link.dropConnections();
    },
  };
  const timer = setInterval(deliver, tickMs);
  return link;
}
