import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type Server, startServer } from '../harness/child-server.js';
import { sleep } from '../harness/scenario.js';
import { buildGoProgram } from './go-module.js';
import { freePort } from './kafka.js';
import { isAvailable, type Peer } from './outcome.js';

export interface CentrifugoServer extends Server {
  readonly port: number;
}

export const centrifugoVersion = 'v6.9.1';

export function buildCentrifugo(cache: string): Peer<string> {
  const module = 'github.com/centrifugal/centrifugo/v6';
  const program = buildGoProgram(cache, { folder: 'centrifugo', module, version: centrifugoVersion });
  return isAvailable(program) ? program : { unavailable: `no Centrifugo: ${program.unavailable}` };
}

/**
 * Starts Centrifugo in its default mode: in memory, and without history except in channels that start with `history:`. The other
 * settings match the other servers: no pings during a run, and slow clients are not disconnected.
 */
export async function startCentrifugo(cache: string, directory: string): Promise<Peer<CentrifugoServer>> {
  const program = buildCentrifugo(cache);
  if (!isAvailable(program)) return program;
  const port = await freePort();
  const history = { history_size: 100, history_ttl: '300s', force_recovery: true, allow_subscribe_for_client: true };
  const server = await launch(program.value, directory, port, {
    http_server: { address: '127.0.0.1', port },
    client: { insecure: true, ping_interval: '1h', queue_max_size: 1 << 30 },
    channel: { namespaces: [{ name: 'history', ...history }] },
    websocket: { write_timeout: '1m' },
  });
  return { value: { ...server, port } };
}

interface PublicServer {
  readonly port: number;
  /** The port of the HTTP API, which has no TLS. */
  readonly apiPort: number;
  /** A file with the certificate and its key. */
  readonly pemFile: string;
  /** The key that signs the tokens. */
  readonly secret: string;
}

/** Starts Centrifugo with TLS, tokens and default timers. A channel that starts with `cache:` keeps its latest publication. */
export function startPublicCentrifugo(program: string, directory: string, { port, apiPort, pemFile, secret }: PublicServer) {
  const tls = { enabled: true, cert_pem: pemFile, key_pem: pemFile };
  const recovery = { history_size: 1, history_ttl: '1h', force_recovery: true, force_recovery_mode: 'cache' };
  const access = { allow_subscribe_for_client: true, allow_user_limited_channels: true };
  return launch(program, directory, apiPort, {
    http_server: { address: '127.0.0.1', port, tls, tls_external: true, internal_port: String(apiPort) },
    client: { token: { hmac_secret_key: secret }, allowed_origins: [`https://127.0.0.1:${port}`] },
    channel: { namespaces: [{ name: 'cache', ...recovery, ...access }] },
  });
}

async function launch(program: string, directory: string, apiPort: number, settings: object): Promise<Server> {
  mkdirSync(directory, { recursive: true });
  const file = join(directory, 'centrifugo.json');
  writeFileSync(file, JSON.stringify({ ...settings, http_api: { insecure: true }, usage_stats: { disabled: true } }));
  const isReady = (line: string) => line.includes(`endpoints on 127.0.0.1:${apiPort}`);
  const server = await startServer({ file: program, args: ['--config', file], isReady });
  await waitUntilListening(apiPort);
  return server;
}

const attemptsMax = 500;

/** Centrifugo logs its address shortly before it starts listening. */
async function waitUntilListening(port: number): Promise<void> {
  for (let attempt = 1; ; attempt++) {
    try {
      return void (await fetch(`http://127.0.0.1:${port}/`));
    } catch (error) {
      if (attempt === attemptsMax) throw error;
      await sleep(10);
    }
  }
}
