// The application's backend. It serves the page and gives each visitor a token. No price or order passes through it.
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { connect } from '@millrace/client';

const { GATEWAY: gateways = '', MILLRACE_USER: username = '', MILLRACE_PASSWORD: password = '' } = process.env;
const client = await connect(gateways, { auth: { username, password } });
const origin = new URL(process.argv[2] ?? '');

/** @param {string} visitor */
async function tokenFor(visitor) {
  const { token } = await client.admin.issueToken({
    subject: visitor,
    readTopics: ['prices', 'nodes', { topic: 'orders', keyPrefixes: [`${visitor}/`] }],
    writeTopics: [{ topic: 'order-requests', keyPrefixes: [`${visitor}/`] }],
  });
  return token;
}

/** @param {URL} url @returns {Promise<[status: number, type: string, body: string | Buffer]>} */
async function route({ pathname, searchParams }) {
  if (pathname === '/') return [200, 'text/html', readFileSync(new URL('index.html', import.meta.url))];
  if (pathname === '/page.js') return [200, 'text/javascript', readFileSync('page.js')];
  if (pathname === '/gateways') return [200, 'text/plain', gateways];
  if (pathname !== '/token') return [404, 'text/plain', 'not found'];
  // This example has no login page, so it trusts the name in the URL. A real backend must take it from the visitor's session.
  const visitor = searchParams.get('visitor') ?? '';
  // A name with a slash could overlap another visitor's prefix.
  if (!/^[a-z]{1,20}$/.test(visitor)) return [400, 'text/plain', 'a name must have 1 to 20 lower-case letters'];
  return [200, 'text/plain', await tokenFor(visitor)];
}

createServer(async (request, response) => {
  try {
    const [status, type, body] = await route(new URL(request.url ?? '', origin));
    response.writeHead(status, { 'content-type': type, 'cache-control': 'no-store' }).end(body);
  } catch (error) {
    response.writeHead(503).end(String(error));
  }
}).listen(Number(origin.port), origin.hostname, () => console.log('listening'));
