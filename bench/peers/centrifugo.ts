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

/** Starts Centrifugo in its default mode: in memory, and without history except in channels that start with `history:`. */
export async function startCentrifugo(cache: string, directory: string): Promise<Peer<CentrifugoServer>> {
  const module = 'github.com/centrifugal/centrifugo/v6';
  const program = buildGoProgram(cache, { folder: 'centrifugo', module, version: centrifugoVersion });
  if (!isAvailable(program)) return { unavailable: `no Centrifugo: ${program.unavailable}` };
  mkdirSync(directory, { recursive: true });
  const [port, settings] = [await freePort(), join(directory, 'centrifugo.json')];
  writeFileSync(settings, JSON.stringify(settingsOf(port)));
  const isReady = (line: string) => line.includes(`endpoints on 127.0.0.1:${port}`);
  const server = await startServer({ file: program.value, args: ['--config', settings], isReady });
  await waitUntilListening(port);
  return { value: { ...server, port } };
}

/** Settings that match the other servers: no pings during a run, and slow clients are not disconnected. */
function settingsOf(port: number) {
  return {
    http_server: { address: '127.0.0.1', port },
    http_api: { insecure: true },
    client: { insecure: true, ping_interval: '1h', queue_max_size: 1 << 30 },
    channel: { namespaces: [{ name: 'history', history_size: 100, history_ttl: '300s', force_recovery: true }] },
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
