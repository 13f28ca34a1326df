// A TCP proxy that delays what its clients send, as the distance to an object store would. It prints its port.
// ```
// node dist/bench/load/delay-proxy.js URL DELAY_MS
// ```
import { type AddressInfo, connect, createServer } from 'node:net';

const { hostname, port } = new URL(process.argv[2] ?? '');
const delayMs = Number(process.argv[3]);

const server = createServer({ noDelay: true }, (client) => {
  const upstream = connect({ host: hostname, port: Number(port), noDelay: true });
  upstream.on('error', () => client.destroy()).pipe(client);
  client.on('data', (bytes) => setTimeout(() => upstream.write(bytes), delayMs));
  for (const event of ['error', 'close']) client.on(event, () => upstream.destroy());
});
server.listen(0, '127.0.0.1', () => process.stdout.write(`${(server.address() as AddressInfo).port}\n`));
