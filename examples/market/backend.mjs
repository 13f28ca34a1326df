// The backend creates the topics, serves the page and gives each visitor a token. No price or order passes through it.
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { connect } from '@millrace/client';
import { topics } from './model.mjs';

const { GATEWAY: gateways = '', MILLRACE_USER: username = '', MILLRACE_PASSWORD: password = '' } = process.env;
const client = await connect(gateways, { auth: { username, password } });
const origin = new URL(process.argv[2] ?? '');

await Promise.all(Object.values(topics).map((topic) => client.admin.ensureTopic(topic)));
const { prices, trades, nodes, online, accounts, reviews, requests, replies } = topics;
const keys = ['{sub}'];
await client.admin.setVisitorRules({
  name: 'market',
  // The chart, the list of trades and the review are streams, which include replaced rows.
  historyTopics: [prices, trades, { topic: reviews, keys }],
  readTopics: [nodes, online, ...[accounts, replies].map((topic) => ({ topic, keys }))],
  writeTopics: [online, requests].map((topic) => ({ topic, keys })),
});

/** @param {URL} url @returns {Promise<[status: number, type: string, body: string | Buffer]>} */
async function route({ pathname, searchParams }) {
  if (pathname === '/') return [200, 'text/html', readFileSync(new URL('index.html', import.meta.url))];
  if (pathname === '/page.js') return [200, 'text/javascript', readFileSync('page.js')];
  if (pathname === '/gateways') return [200, 'text/plain', gateways];
  if (pathname !== '/token') return [404, 'text/plain', 'not found'];
  // This example has no login page, so it trusts the name in the URL. A real backend must take it from the visitor's session.
  const visitor = searchParams.get('visitor') ?? '';
  if (!/^[a-z]{1,20}$/.test(visitor)) return [400, 'text/plain', 'a name must have 1 to 20 lower-case letters'];
  const { token } = await client.admin.issueToken({ subject: visitor, rules: 'market' });
  return [200, 'text/plain', token];
}

createServer(async (request, response) => {
  try {
    const [status, type, body] = await route(new URL(request.url ?? '', origin));
    response.writeHead(status, { 'content-type': type, 'cache-control': 'no-store' }).end(body);
  } catch (error) {
    response.writeHead(503).end(String(error));
  }
}).listen(Number(origin.port), origin.hostname, () => console.log('listening'));
