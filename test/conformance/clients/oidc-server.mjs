import { createRequire } from 'node:module';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { respondToAll } from './lines.mjs';

// An OpenID Connect provider for test/conformance/identity-provider.ts. Argument: the directory where it is installed. A token's
// subject is the client ID. The client "other-app" gets tokens for another audience, and "page" gets tokens that last 5 s.

const installed = createRequire(join(process.argv[2] ?? '', 'package.json'));
const { OAuth2Server } = await import(pathToFileURL(installed.resolve('oauth2-mock-server')).href);

const server = new OAuth2Server();
await server.issuer.keys.generate('RS256');
server.service.on('beforeTokenSigning', (/** @type {any} */ token, /** @type {any} */ request) => {
  const [sub] = atob(request.headers.authorization.replace('Basic ', '')).split(':');
  Object.assign(token.payload, { sub, aud: sub === 'other-app' ? 'shop' : 'millrace' });
  if (sub === 'page') token.payload.exp = token.payload.iat + 5;
});
await server.start(0, '127.0.0.1');
server.issuer.url = `http://127.0.0.1:${server.address().port}`;

await respondToAll({ issuer: () => server.issuer.url });
