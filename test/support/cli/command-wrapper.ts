import { once } from 'node:events';
import { chmodSync, mkdirSync, writeFileSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

export const root = fileURLToPath(new URL('../../..', import.meta.url));
const main = join(root, 'dist/cli/main.js');

export async function freePort(): Promise<number> {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  server.close();
  await once(server, 'close');
  return port;
}

/**
 * Writes a `millrace` wrapper script into `folder`. It runs documented commands against `port`, because the default port
 * may be in use.
 */
export function installCommandWrapper(folder: string, port: number): void {
  mkdirSync(folder, { recursive: true });
  const script = `#!/bin/sh
case "$1" in
  start) exec "${process.execPath}" "${main}" "$@" --gateway 127.0.0.1:${port} --kafka 127.0.0.1:0 ;;
  topic | schema | produce | consume | table | get | set | job | group | txn | streams | connector | reassignment | shard | drive | quota | cluster) exec "${process.execPath}" "${main}" "$@" --bootstrap 127.0.0.1:${port} ;;
  load) [ "$2" = compare ] || set -- "$@" --bootstrap 127.0.0.1:${port}; exec "${process.execPath}" "${main}" "$@" ;;
  *) exec "${process.execPath}" "${main}" "$@" ;;
esac
`;
  writeFileSync(join(folder, 'millrace'), script);
  chmodSync(join(folder, 'millrace'), 0o755);
}
