import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { TestS3 } from './server.js';

/**
 * Serves the bucket's key as a container's agent, EC2's metadata service and STS would. It expires after a minute, so it is
 * always due for renewal.
 */
export async function startCredentialServer({ env: keys }: TestS3) {
  const state = { secret: keys.AWS_SECRET_ACCESS_KEY };
  const server = createServer(({ method, url = '' }, response) => {
    const Expiration = new Date(Date.now() + 60_000).toISOString();
    const fields = { AccessKeyId: keys.AWS_ACCESS_KEY_ID, SecretAccessKey: state.secret, Expiration };
    const xml = Object.entries(fields).map(([name, value]) => `<${name}>${value}</${name}>`);
    const result = `<AssumeRoleWithWebIdentityResult><Credentials>${xml.join('')}</Credentials></AssumeRoleWithWebIdentityResult>`;
    if (method === 'POST') response.end(`<AssumeRoleWithWebIdentityResponse>${result}</AssumeRoleWithWebIdentityResponse>`);
    else if (method === 'PUT' || url.endsWith('/security-credentials/')) response.end('name');
    else response.end(JSON.stringify({ ...fields, Token: '' }));
  }).unref();
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/`;
  /** The environment of a process that has only a container role. */
  const env = { AWS_CONTAINER_CREDENTIALS_FULL_URI: url, AWS_ACCESS_KEY_ID: '', AWS_SECRET_ACCESS_KEY: '' };
  return { state, url, env };
}
