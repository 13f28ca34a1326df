import { fileURLToPath } from 'node:url';
import { type Server, startServer } from '../harness/child-server.js';

export interface UwsServer extends Server {
  readonly port: number;
}

const program = fileURLToPath(new URL('uws-server.js', import.meta.url));

/** Starts bare uWebSockets.js in a separate process. See uws-server.ts. */
export async function startUws(): Promise<UwsServer> {
  const args = [program];
  const server = await startServer({ file: process.execPath, args, isReady: (line) => line.startsWith('{"ready":true') });
  const { port } = JSON.parse(server.ready) as { port: number };
  return { ...server, port };
}
