import { type Server, startServer } from '../harness/child-server.js';

const program = `
  const server = require('node:http').createServer((_, response) => response.end(process.argv[1]));
  server.listen(0, '127.0.0.1', () => console.log(String(server.address().port)));
`;

/** Starts a bare node:http server that responds to every request with `body`. */
export async function startNodeHttp(body: string): Promise<Server & { readonly port: number }> {
  const server = await startServer({
    file: process.execPath,
    args: ['-e', program, body],
    isReady: (line) => /^\d+$/.test(line),
  });
  return { ...server, port: Number(server.ready) };
}
