// Gets the bearer token with which Millrace logs in to a Kafka cluster by SASL OAUTHBEARER, for sasl.ts. The token comes from an
// OAuth provider, or is signed with AWS credentials for the IAM login of Amazon MSK. Each library is loaded when it is first
// needed.

import { messageOf } from '@millrace/common/result';
import { standardChain } from '@millrace/common/s3/credentials';
import type { SourceLogin } from '@millrace/protocol/admin/mirror';

/**
 * Connections that log in within this time share a token. It is not cached for longer, because a broker ends a session when its
 * token expires, so an older token would give a shorter session.
 */
const sharedMs = 1000;
const timeoutMs = 10_000;

const latest = new WeakMap<SourceLogin, { readonly token: Promise<string>; readonly askedMs: number }>();

export function tokenFor(login: SourceLogin, nowMs: number): Promise<string> {
  const known = latest.get(login);
  if (known !== undefined && nowMs < known.askedMs + sharedMs) return known.token;
  const token = login.mechanism === 'AWS_MSK_IAM' ? signForMsk(login) : askProvider(login);
  latest.set(login, { token, askedMs: nowMs });
  return token;
}

async function signForMsk({ region = '' }: SourceLogin): Promise<string> {
  const { generateAuthTokenFromCredentialsProvider } = await import('./msk-signer.js');
  const awsCredentialsProvider = standardChain as () => Promise<{ accessKeyId: string; secretAccessKey: string }>;
  return (await generateAuthTokenFromCredentialsProvider({ region, awsCredentialsProvider })).token;
}

/** The client credentials grant (RFC 6749), with HTTP basic authentication as in Kafka's own client. */
async function askProvider({ tokenUrl = '', username = '', password = '', scope }: SourceLogin): Promise<string> {
  const oauth = await import('oauth4webapi');
  const [server, client] = [{ issuer: tokenUrl, token_endpoint: tokenUrl }, { client_id: username }];
  // `loginProblem` allows plain HTTP only on loopback.
  const options = { signal: AbortSignal.timeout(timeoutMs), [oauth.allowInsecureRequests]: true };
  try {
    const [secret, parameters] = [oauth.ClientSecretBasic(password), scope === undefined ? {} : { scope }];
    const response = await oauth.clientCredentialsGrantRequest(server, client, secret, parameters, options);
    return (await oauth.processClientCredentialsResponse(server, client, response)).access_token;
  } catch (error) {
    const { status, error: code = 'an error', cause } = Object(error);
    const reason = status === undefined ? messageOf(cause instanceof Error ? cause : error) : `status ${status} with ${code}`;
    throw new Error(`${new URL(tokenUrl).host} gave no token (${reason}); check the token URL, the client ID and its secret`);
  }
}
