import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { type SaslMechanism, saslMechanisms } from '../../ts/model/security/login-config.js';
import { newDirectory, removeDirectoriesAfterwards } from '../support/directory.js';
import { type Driver, killDrivers } from '../support/driver.mjs';
import { writeInitialUsers } from '../support/kafka/sasl.js';
import { metricsOf, totalOf } from '../support/metrics.js';
import { killAll, type RunningNode } from '../support/node-process.mjs';
import { newNode } from './kafka-clients.js';
import { openOidcServer } from './node-clients.js';

// Logs a third-party client in to a real node with every SASL mechanism. Its driver has these commands:
//
//   open {mechanism, name, secret, tokenUrl}   creates a producer. For OAUTHBEARER, `secret` is a token for the client ID
//                                              `name`, which a client that speaks OIDC gets from `tokenUrl` instead
//   send {topic}                               produces one record, and fails with the client's error
//   close

const password = 'sécret';

/** Declares the tests. Returns a function that gives further tests the driver. */
export function loginSuite(open: (kafka: string) => Promise<Driver>): () => Driver {
  let node: RunningNode;
  let driver: Driver;
  let tokenUrl: string;

  removeDirectoriesAfterwards();
  afterAll(async () => {
    await killDrivers();
    killAll();
  });
  beforeAll(async () => {
    const issuer = await (await openOidcServer()).call<string>('issuer');
    const discovery = await fetch(`${issuer}/.well-known/openid-configuration`);
    const endpoints = (await discovery.json()) as { readonly jwks_uri: string; readonly token_endpoint: string };
    tokenUrl = endpoints.token_endpoint;
    const options = {
      '--kafka': 'SASL_PLAINTEXT://127.0.0.1:0',
      '--initial-users': await writeInitialUsers(await newDirectory(), { alice: password }),
      '--connections-max-reauth-ms': '4000',
      '--login-failures-max': '1000',
      '--sasl-oauthbearer-jwks-endpoint-url': endpoints.jwks_uri,
      '--sasl-oauthbearer-expected-issuer': issuer,
      '--sasl-oauthbearer-expected-audience': 'millrace',
    };
    node = await newNode(Object.entries(options).flat());
    driver = await open(node.kafka);
  });

  async function tokenOf(clientId: string): Promise<string> {
    const headers = { authorization: `Basic ${btoa(`${clientId}:any`)}` };
    const response = await fetch(tokenUrl, {
      method: 'POST',
      headers,
      body: new URLSearchParams({ grant_type: 'client_credentials' }),
    });
    return ((await response.json()) as { readonly access_token: string }).access_token;
  }

  async function openAs(mechanism: SaslMechanism, name: string, word: string): Promise<void> {
    await driver.call('open', { mechanism, name, secret: mechanism === 'OAUTHBEARER' ? await tokenOf(name) : word, tokenUrl });
  }

  /** A login beyond one per connection is a re-authentication. */
  async function extraLoginsCount(): Promise<number> {
    const metrics = await metricsOf(node.url);
    const loginsCount = totalOf('millrace_gateway_logins_total', metrics, 'outcome="succeeded"');
    return loginsCount - totalOf('millrace_gateway_kafka_connections_opened_total', metrics);
  }

  describe.each(saslMechanisms)('%s', (mechanism) => {
    test('keeps producing across a re-authentication', async () => {
      // Counted before the client exists, so that none of its connections is between being opened and logging in.
      const before = await extraLoginsCount();
      await openAs(mechanism, 'alice', password);
      do {
        await driver.call('send', { topic: 'logins' });
        await sleep(50);
      } while ((await extraLoginsCount()) <= before);
      await driver.call('send', { topic: 'logins' });
      await driver.call('close');
    });

    test("shows the node's reason for rejecting wrong credentials", async () => {
      await openAs(mechanism, mechanism === 'OAUTHBEARER' ? 'stranger' : 'alice', 'wrong');
      const reason = mechanism === 'OAUTHBEARER' ? "the token's aud claim" : 'Invalid username or password';
      await expect(driver.call('send', { topic: 'logins' })).rejects.toThrow(reason);
      await driver.call('close');
    });
  });

  test('the node logs no password and no token', () => {
    expect(node.log.join('\n')).toContain('login failed');
    expect(node.log.join('\n')).not.toMatch(/sécret|eyJ/);
  });

  return () => driver;
}
