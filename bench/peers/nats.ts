import { randomUUID } from 'node:crypto';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { type NatsConnection, wsconnect } from '@nats-io/transport-node';
import { WebSocket } from 'ws';
import { type Server, startServer } from '../harness/child-server.js';
import { Cluster, planNodes } from '../harness/cluster.js';
import { selfSigned } from './certificate.js';
import { buildGoProgram } from './go-module.js';
import { isAvailable, type Peer } from './outcome.js';

export interface NatsServer extends Server {
  readonly port: number;
}

/** The JetStream stream, its subject, and the subject to which its consumer delivers. */
const stream = { name: 'bench', subject: 'stream.bench', delivered: 'delivered.bench' } as const;

const replySecondsMax = 10;
export const natsVersion = 'v2.15.2';

function buildNats(cache: string): Peer<string> {
  const program = buildGoProgram(cache, { folder: 'nats', module: 'github.com/nats-io/nats-server/v2', version: natsVersion });
  return isAvailable(program) ? program : { unavailable: `no NATS server: ${program.unavailable}` };
}

/** Writes the server's configuration file, and returns the arguments that name it. */
function configure(directory: string, isSynced: boolean, ...lines: string[]): readonly string[] {
  mkdirSync(directory, { recursive: true });
  const settings = join(directory, 'nats.conf');
  const storage = `jetstream { store_dir: "${directory}"${isSynced ? ', sync_interval: always' : ''} }`;
  writeFileSync(settings, `${[storage, ...lines].join('\n')}\n`);
  return ['--config', settings, '--addr', '127.0.0.1'];
}

/** What a client needs to reach a secured cluster, in the form of the SDK's options. */
export interface Login {
  readonly ssl: { readonly ca: string };
  readonly auth: { readonly username: string; readonly password: string };
}

/** Creates a self-signed certificate and a user. Returns the settings that require them, and the matching login. */
function secure(directory: string) {
  const identity = selfSigned(directory);
  if (!isAvailable(identity)) return { unavailable: identity.unavailable };
  const [{ certificate, key }, password] = [identity.value, randomUUID()];
  return {
    tls: `tls { cert_file: "${certificate}", key_file: "${key}", ca_file: "${certificate}" }`,
    authorization: `authorization { user: service, password: "${password}" }`,
    login: { ssl: { ca: readFileSync(certificate, 'utf8') }, auth: { username: 'service', password } },
  };
}

/**
 * Starts three servers that are named by their node IDs. They accept WebSockets on their gateway ports, and the NATS protocol on
 * their Kafka ports. With `isSecured`, WebSockets and the routes between the servers use TLS, and clients need a password.
 */
export async function startNatsCluster(
  cache: string,
  directory: string,
  { isSynced = false, isSecured = false } = {},
): Promise<Peer<{ readonly cluster: Cluster; readonly login: Login | undefined }>> {
  const program = buildNats(cache);
  if (!isAvailable(program)) return program;
  const security = isSecured ? secure(directory) : undefined;
  if (security?.unavailable !== undefined) return security;
  const nodes = await planNodes();
  const routes = nodes.map(({ peerPort }) => `"nats://127.0.0.1:${peerPort}"`).join(', ');
  const launchers = nodes.map(({ nodeId, kafkaPort, gatewayPort, peerPort }) => {
    const args = configure(
      join(directory, `node-${nodeId}`),
      isSynced,
      `server_name: "${nodeId}"`,
      `port: ${kafkaPort}`,
      security?.authorization ?? '',
      `websocket { listen: "127.0.0.1:${gatewayPort}", ${security?.tls ?? 'no_tls: true'} }`,
      `cluster { name: bench, listen: "127.0.0.1:${peerPort}", routes: [${routes}]\n${security?.tls ?? ''} }`,
    );
    return () => startServer({ file: program.value, args, isReady: (line) => line.includes('Server is ready') });
  });
  return { value: { cluster: await Cluster.start(nodes, launchers), login: security?.login } };
}

export function connectToNatsWebSocket(address: string, login?: Login): Promise<NatsConnection> {
  const wsFactory = async (url: string) => ({ socket: new WebSocket(url, login?.ssl) as never, encrypted: login !== undefined });
  const credentials = login && { user: login.auth.username, pass: login.auth.password };
  return wsconnect({ servers: `${login ? 'wss' : 'ws'}://${address}`, ...credentials, wsFactory, ignoreClusterUpdates: true });
}

/** Starts a NATS server. By default it syncs periodically, and with `isSynced` before each acknowledgement. */
export async function startNats(cache: string, directory: string, isSynced = false): Promise<Peer<NatsServer>> {
  const program = buildNats(cache);
  if (!isAvailable(program)) return program;
  const listening = /Listening for client connections on 127\.0\.0\.1:(\d+)/;
  const args = configure(directory, isSynced, 'port: -1');
  let port = 0;
  const server = await startServer({
    file: program.value,
    args,
    isReady(line) {
      port = Number(listening.exec(line)?.[1] ?? port);
      return line.includes('Server is ready');
    },
  });
  await createStream(port);
  return { value: { ...server, port } };
}

/** Creates a file-backed stream and a push consumer without acknowledgements, the closest match to a Millrace subscription. */
async function createStream(port: number): Promise<void> {
  const { name, subject, delivered } = stream;
  const config = { name, subjects: [subject], storage: 'file', num_replicas: 1, retention: 'limits' };
  const consumer = { durable_name: 'reader', deliver_subject: delivered, ack_policy: 'none', deliver_policy: 'all' };
  await sendRequests(port, [
    { to: `$JS.API.STREAM.CREATE.${name}`, body: config },
    { to: `$JS.API.CONSUMER.DURABLE.CREATE.${name}.reader`, body: { stream_name: name, config: consumer } },
  ]);
}

/** Publishes one message to the stream and resolves when it is acknowledged. */
export function storeOne(port: number): Promise<void> {
  return sendRequests(port, [{ to: stream.subject, body: { value: 'acknowledged' } }]);
}

/** Sends the requests one at a time, waiting for each reply. */
async function sendRequests(port: number, requests: readonly { readonly to: string; readonly body: object }[]): Promise<void> {
  const socket = connect(port, '127.0.0.1');
  socket.setTimeout(replySecondsMax * 1000, () => socket.destroy(new Error('NATS did not respond in time')));
  socket.write('CONNECT {"verbose":false,"pedantic":false,"headers":false,"lang":"bench","version":"1"}\r\nSUB made 1\r\n');
  const lines = createInterface({ input: socket })[Symbol.asyncIterator]();
  for (const { to, body } of requests) {
    const payload = JSON.stringify(body);
    socket.write(`PUB ${to} made ${payload.length}\r\n${payload}\r\n`);
    await awaitReply(lines);
  }
  socket.destroy();
}

/** Reads the payload line that follows the next MSG line, and throws if it is an error. */
async function awaitReply(lines: AsyncIterator<string>): Promise<void> {
  for (let isPayload = false; ;) {
    const { value: line, done } = await lines.next();
    if (done === true) throw new Error('NATS closed the connection');
    if (isPayload) {
      if (line.includes('"error"')) throw new Error(`NATS rejected the request: ${line}`);
      return;
    }
    isPayload = line.startsWith('MSG made');
  }
}
