import { openOidcServer } from './node-clients.js';

export interface IdentityProvider {
  /** The options of `millrace start` that make a node trust this provider. */
  readonly options: readonly string[];
  readonly tokenUrl: string;
  /** Gets a token whose subject is the client ID. clients/oidc-server.mjs treats some IDs specially. */
  tokenOf(clientId: string): Promise<string>;
}

/** Starts an OpenID Connect provider, which `killDrivers` stops. */
export async function startIdentityProvider(): Promise<IdentityProvider> {
  const issuer = await (await openOidcServer()).call<string>('issuer');
  const discovery = await fetch(`${issuer}/.well-known/openid-configuration`);
  const endpoints = (await discovery.json()) as { readonly jwks_uri: string; readonly token_endpoint: string };
  const options = {
    '--sasl-oauthbearer-jwks-endpoint-url': endpoints.jwks_uri,
    '--sasl-oauthbearer-expected-issuer': issuer,
    '--sasl-oauthbearer-expected-audience': 'millrace',
  };
  return {
    options: Object.entries(options).flat(),
    tokenUrl: endpoints.token_endpoint,
    async tokenOf(clientId) {
      const response = await fetch(endpoints.token_endpoint, {
        method: 'POST',
        headers: { authorization: `Basic ${btoa(`${clientId}:any`)}` },
        body: new URLSearchParams({ grant_type: 'client_credentials' }),
      });
      return ((await response.json()) as { readonly access_token: string }).access_token;
    },
  };
}
