import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { type Server, startServer } from '../harness/child-server.js';
import { type CondaPackage, condaProgram } from './conda.js';
import { freePort } from './kafka.js';
import { isAvailable, type Peer } from './outcome.js';
import { toolVersion } from './tool.js';

export interface RedisServer extends Server {
  readonly port: number;
  readonly version: string;
}

/** When Redis syncs its append-only file: before each reply, or once per second. */
export type Appendfsync = 'always' | 'everysec';

/** The conda-forge build for linux-64. */
const pinned: CondaPackage = {
  name: 'redis-server',
  version: '8.8.0',
  build: 'h9a70dda_0',
  sha256: '5b3e688329464e616cb933e24486ddb267390a742d37a4a72be98ddf586f51a7',
};

/**
 * Starts Redis with its append-only file enabled. If the pinned build is unavailable it uses the machine's own, and the
 * measurement records the version.
 */
export async function startRedis(cache: string, directory: string, appendfsync: Appendfsync): Promise<Peer<RedisServer>> {
  const fetched = condaProgram(pinned, join(cache, `redis-${pinned.version}`));
  const file = isAvailable(fetched) ? fetched.value : pinned.name;
  const version = toolVersion(file, '--version');
  if (!isAvailable(version))
    return { unavailable: `no Redis: ${isAvailable(fetched) ? '' : `${fetched.unavailable}, and `}${version.unavailable}` };
  mkdirSync(directory, { recursive: true });
  const port = await freePort();
  // Disable AOF rewrites, which would otherwise run during the runs of other variants.
  const own = { save: '', appendonly: 'yes', appendfsync, 'auto-aof-rewrite-percentage': 0 };
  const settings = { bind: '127.0.0.1', port, dir: directory, ...own };
  const args = Object.entries(settings).flatMap(([name, value]) => [`--${name}`, String(value)]);
  const isReady = (line: string) => line.includes('Ready to accept connections');
  const server = await startServer({ file, args, isReady });
  return { value: { ...server, port, version: version.value } };
}
