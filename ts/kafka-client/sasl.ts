// The client's side of SASL PLAIN (RFC 4616), SCRAM (RFC 5802) and OAUTHBEARER (RFC 7628).

import { randomBytes } from 'node:crypto';
import type { SourceLogin } from '@millrace/protocol/admin/mirror';
import type { ScramMechanism } from '@millrace/protocol/security/credentials';
import { isSafeKeySetUrl } from '../model/config/login-config.js';
import { clientProof } from '../security/scram-keys.js';
import { tokenFor } from './tokens.js';

/** Sends a SASL message, and returns the server's. */
type SendMessage = (message: string) => Promise<string>;

/** Fewer iterations would make the proof cheap to crack, and more would let a source occupy a thread. */
const iterationsRange = { min: 4096, max: 100_000 };

/** Returns what is missing from a login, or wrong with it. */
export function loginProblem(login: SourceLogin, usesTls: boolean): string | undefined {
  const { mechanism, username, password, tokenUrl = '', extensions = {}, region } = login;
  if (mechanism === 'AWS_MSK_IAM') return region && usesTls ? undefined : 'AWS_MSK_IAM needs a region, and a SASL_SSL:// address';
  if (username === undefined || password === undefined) return `${mechanism} needs a user and a password`;
  if (mechanism !== 'OAUTHBEARER') return tokenUrl === '' ? undefined : `a token URL needs OAUTHBEARER, not ${mechanism}`;
  if (!isSafeKeySetUrl(tokenUrl) || tokenUrl.startsWith('file:'))
    return 'OAUTHBEARER needs a token URL with https:, or with http: on loopback';
  const isValid = Object.entries(extensions).every(([name, value]) => /^[a-z]+$/i.test(name) && /^[ -~]+$/.test(value));
  return isValid ? undefined : "an OAuth extension's name must be letters, and its value printable ASCII";
}

/** MSK takes its IAM login as a bearer token. */
export const wireMechanismOf = ({ mechanism }: SourceLogin) => (mechanism === 'AWS_MSK_IAM' ? 'OAUTHBEARER' : mechanism);

export async function logIn(login: SourceLogin, nowMs: number, send: SendMessage): Promise<void> {
  const mechanism = wireMechanismOf(login);
  if (mechanism === 'PLAIN') await send(`\0${login.username}\0${login.password}`);
  else if (mechanism === 'OAUTHBEARER') await logInWithToken(await tokenFor(login, nowMs), login, send);
  else await logInWithScram(mechanism, login, send);
}

async function logInWithToken(token: string, { extensions = {} }: SourceLogin, send: SendMessage): Promise<void> {
  const pairs = [`auth=Bearer ${token}`, ...Object.entries(extensions).map(([name, value]) => `${name}=${value}`)];
  // A broker that rejects the token responds with a challenge.
  if ((await send(`n,,\x01${pairs.join('\x01')}\x01\x01`)) !== '')
    throw new Error(
      'the broker has rejected the token; check its issuer, audience and scope against those that the broker expects',
    );
}

async function logInWithScram(mechanism: ScramMechanism, { username = '', password = '' }: SourceLogin, send: SendMessage) {
  const clientNonce = randomBytes(18).toString('hex');
  const first = `n=${username.replaceAll('=', '=3D').replaceAll(',', '=2C')},r=${clientNonce}`;
  const challenge = await send(`n,,${first}`);
  const [, nonce = '', salt = '', count] = /^r=([^,]{1,512}),s=([^,]{1,512}),i=(\d+)(?:,|$)/.exec(challenge) ?? [];
  if (!nonce.startsWith(clientNonce)) throw new Error('the SCRAM challenge is invalid');
  const iterations = Number(count);
  const { min, max } = iterationsRange;
  if (iterations < min || iterations > max)
    throw new Error(`the SCRAM challenge has ${iterations} iterations, but only ${min} to ${max} are accepted`);
  const final = `c=biws,r=${nonce}`;
  const { proof, expectedSignature } = await clientProof(
    mechanism,
    password,
    { salt, iterations },
    `${first},${challenge},${final}`,
  );
  const [verifier] = (await send(`${final},p=${proof}`)).split(',');
  if (verifier !== `v=${expectedSignature}`) throw new Error('the broker did not prove that it knows the SCRAM credential');
}
