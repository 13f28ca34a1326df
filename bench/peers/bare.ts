import { fileURLToPath } from 'node:url';
import { type Server, startServer } from '../harness/child-server.js';

export interface BareServer extends Server {
  readonly port: number;
}

const program = fileURLToPath(new URL('bare-server.js', import.meta.url));

/** Starts a bare node:http server in a separate process. See bare-server.ts. */
export async function startBareServer(): Promise<BareServer> {
  const args = [program];
  const server = await startServer({ file: process.execPath, args, isReady: (line) => line.startsWith('{"ready":true') });
  const { port } = JSON.parse(server.ready) as { port: number };
  return { ...server, port };
}
