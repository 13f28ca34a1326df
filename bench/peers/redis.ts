import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { type Server, startServer } from '../child-server.js';
import { type CondaPackage, condaProgram } from './conda.js';
import { freePort } from './kafka.js';
import { isThere, type Peer } from './outcome.js';
import { toolVersion } from './tool.js';

export interface RedisServer extends Server {
  readonly port: number;
  readonly version: string;
}

/** When it syncs its log: before it answers, or once a second. */
export type Appendfsync = 'always' | 'everysec';

/** Of conda-forge, for linux-64. */
const pinned: CondaPackage = {
  name: 'redis-server',
  version: '8.8.0',
  build: 'h9a70dda_0',
  sha256: '5b3e688329464e616cb933e24486ddb267390a742d37a4a72be98ddf586f51a7',
};

/** With its log. Where the pinned one cannot be had, the machine's own: figures say which version it was. */
export async function startRedis(cache: string, directory: string, appendfsync: Appendfsync): Promise<Peer<RedisServer>> {
  const fetched = condaProgram(pinned, join(cache, `redis-${pinned.version}`));
  const file = isThere(fetched) ? fetched.value : pinned.name;
  const version = toolVersion(file, '--version');
  if (!isThere(version)) return { lacks: `no Redis: ${isThere(fetched) ? '' : `${fetched.lacks}, and `}${version.lacks}` };
  mkdirSync(directory, { recursive: true });
  const port = await freePort();
  // It would rewrite a log that has grown in the laps of others.
  const own = { save: '', appendonly: 'yes', appendfsync, 'auto-aof-rewrite-percentage': 0 };
  const settings = { bind: '127.0.0.1', port, dir: directory, ...own };
  const args = Object.entries(settings).flatMap(([name, value]) => [`--${name}`, String(value)]);
  const isReady = (line: string) => line.includes('Ready to accept connections');
  const server = await startServer({ file, args, isReady });
  return { value: { ...server, port, version: version.value } };
}
