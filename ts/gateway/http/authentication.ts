import { failed } from '@millrace/common/result';
import type { LoginClient } from '../../model/security/login.js';
import {
  type CallerPorts,
  type CallerResult,
  type Credentials,
  callerWithCredentials,
  callerWithoutCredentials,
} from '../authorization/caller.js';
import type { HttpRequest } from './message.js';

const malformed = failed({
  error: 'authentication-failed',
  message: 'the Authorization header must be "Bearer TOKEN", or "Basic" with a username and password',
} as const);

/** Identifies the sender of a request. With security off the Authorization header is ignored, as it may be meant for a proxy. */
export async function authenticate(ports: CallerPorts, { header, transport }: Omit<HttpRequest, 'body'>): Promise<CallerResult> {
  const client = { protocol: 'http', host: transport.host, isPerRequest: true } as const;
  const authorization = ports.authorizer.isEnforced ? header('authorization') : '';
  if (authorization === '') return callerWithoutCredentials(ports, client, transport);
  return callerWithHeader(ports, client, authorization);
}

export async function callerWithHeader(ports: CallerPorts, client: LoginClient, authorization: string): Promise<CallerResult> {
  const credentials = credentialsIn(authorization);
  return credentials === undefined ? malformed : callerWithCredentials(ports, client, credentials);
}

function credentialsIn(authorization: string): Credentials | undefined {
  const [, scheme = '', value = ''] = /^(basic|bearer) +(\S+)$/i.exec(authorization) ?? [];
  if (scheme.toLowerCase() === 'bearer') return { token: value };
  const pair = Buffer.from(value, 'base64').toString();
  const colon = pair.indexOf(':');
  return colon < 0 ? undefined : { username: pair.slice(0, colon), password: pair.slice(colon + 1) };
}
