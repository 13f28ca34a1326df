import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type Server, startServer } from '../harness/child-server.js';
import { sleep } from '../harness/scenario.js';
import { buildGoProgram } from './go-module.js';
import { freePort } from './kafka.js';
import { isAvailable, type Peer } from './outcome.js';

export interface CentrifugoServer extends Server {
  readonly port: number;
  /** The HTTP API, which never has TLS. */
  readonly apiPort: number;
}

/** TLS with the certificate of a node from `millrace init`, and tokens that are signed with the secret. */
interface Security {
  readonly home: string;
  readonly secret: string;
}

export const centrifugoVersion = 'v6.9.1';

/** Starts Centrifugo in its default mode: in memory, and without history except in channels that start with `history:`. */
export async function startCentrifugo(cache: string, directory: string, security?: Security): Promise<Peer<CentrifugoServer>> {
  const module = 'github.com/centrifugal/centrifugo/v6';
  const program = buildGoProgram(cache, { folder: 'centrifugo', module, version: centrifugoVersion });
  if (!isAvailable(program)) return { unavailable: `no Centrifugo: ${program.unavailable}` };
  mkdirSync(directory, { recursive: true });
  const [port, settings] = [await freePort(), join(directory, 'centrifugo.json')];
  const apiPort = security ? await freePort() : port;
  writeFileSync(settings, JSON.stringify(settingsOf(port, apiPort, security)));
  const isReady = (line: string) => line.includes(`endpoints on 127.0.0.1:${port}`);
  const server = await startServer({ file: program.value, args: ['--config', settings], isReady });
  await waitUntilListening(apiPort);
  return { value: { ...server, port, apiPort } };
}

/** Settings that match the other servers: no pings during a run, and slow clients are not disconnected. */
function settingsOf(port: number, apiPort: number, security: Security | undefined) {
  const tls = security && {
    enabled: true,
    cert_pem: join(security.home, 'node-1/node.pem'),
    key_pem: join(security.home, 'node-1/node.pem'),
  };
  return {
    http_server: { address: '127.0.0.1', port, ...(tls && { tls, tls_external: true, internal_port: String(apiPort) }) },
    http_api: { insecure: true },
    client: { insecure: !security, token: { hmac_secret_key: security?.secret }, ping_interval: '1h', queue_max_size: 1 << 30 },
    channel: {
      namespaces: [
        { name: 'history', history_size: 100, history_ttl: '300s', force_recovery: true, allow_subscribe_for_client: true },
      ],
    },
    websocket: { write_timeout: '1m' },
    usage_stats: { disabled: true },
  };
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
