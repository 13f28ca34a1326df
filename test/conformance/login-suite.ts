import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { type SaslMechanism, saslMechanisms } from '../../ts/model/config/login-config.js';
import { TestAuthority } from '../support/certificates.js';
import { newDirectory, removeDirectoriesAfterwards } from '../support/directory.js';
import { type Driver, killDrivers } from '../support/driver.mjs';
import { writeInitialUsers } from '../support/kafka/sasl.js';
import { metricsOf, totalOf } from '../support/metrics.js';
import { killAll, type RunningNode } from '../support/node-process.mjs';
import { type IdentityProvider, startIdentityProvider } from './identity-provider.js';
import { newNode } from './kafka-clients.js';

// Logs a third-party client in to a real node with every SASL mechanism, with and without TLS, and with a certificate. Its
// driver has these commands:
//
//   open {mechanism, name, secret, tokenUrl,   creates a producer. For OAUTHBEARER, `secret` is a token for the client ID
//         protocol, ca, identity}              `name`, which a client that speaks OIDC gets from `tokenUrl` instead.
//                                              `ca` is a PEM file, and so is `identity`, with a key and its certificate
//   send {topic}                               produces one record, and fails with the client's error
//   close

const password = 'sécret';
const protocols = ['SASL_PLAINTEXT', 'SASL_SSL', 'SSL'] as const;

/** Declares the tests. Returns a function that gives further tests the driver for SASL_PLAINTEXT. */
export function loginSuite(open: (kafka: string) => Promise<Driver>): () => Driver {
  const authority = new TestAuthority();
  const drivers = new Map<string, Driver>();
  let node: RunningNode;
  let provider: IdentityProvider;
  let files: string;

  removeDirectoriesAfterwards();
  afterAll(async () => {
    await killDrivers();
    killAll();
  });
  beforeAll(async () => {
    [provider, files] = [await startIdentityProvider(), await newDirectory()];
    const options = {
      '--kafka': protocols.map((protocol) => `${protocol}://127.0.0.1:0`).join(),
      '--ssl-client-auth': 'required',
      '--super-users': 'User:alice;User:bob;User:CN=sensor',
      '--initial-users': await writeInitialUsers(await newDirectory(), { alice: password }),
      '--connections-max-reauth-ms': '4000',
      '--login-failures-max': '1000',
    };
    const tls = authority.writeFiles(files);
    node = await newNode(['--security-enable', ...Object.entries(options).flat(), ...tls, ...provider.options]);
    for (const [index, protocol] of protocols.entries()) drivers.set(protocol, await open(node.listeners[index] ?? ''));
  });

  const driverFor = (protocol: (typeof protocols)[number]) => drivers.get(protocol) as Driver;

  /** A login beyond one per connection is a re-authentication. */
  async function extraLoginsCount(): Promise<number> {
    const metrics = await metricsOf(node.url, { authorization: `Basic ${Buffer.from(`alice:${password}`).toString('base64')}` });
    const loginsCount = totalOf('millrace_gateway_logins_total', metrics, 'outcome="succeeded"');
    return loginsCount - totalOf('millrace_gateway_kafka_connections_opened_total', metrics);
  }

  describe.each(['SASL_PLAINTEXT', 'SASL_SSL'] as const)('over %s', (protocol) => {
    async function openAs(mechanism: SaslMechanism, name: string, word: string): Promise<Driver> {
      const secret = mechanism === 'OAUTHBEARER' ? await provider.tokenOf(name) : word;
      const tls = protocol === 'SASL_SSL' && { ca: join(files, 'ca.pem') };
      await driverFor(protocol).call('open', { protocol, mechanism, name, secret, tokenUrl: provider.tokenUrl, ...tls });
      return driverFor(protocol);
    }

    describe.each(saslMechanisms)('%s', (mechanism) => {
      test('keeps producing across a re-authentication', async () => {
        // Counted before the client exists, so that none of its connections is between being opened and logging in.
        const before = await extraLoginsCount();
        const driver = await openAs(mechanism, 'alice', password);
        do {
          await driver.call('send', { topic: 'logins' });
          await sleep(50);
        } while ((await extraLoginsCount()) <= before);
        await driver.call('send', { topic: 'logins' });
        await driver.call('close');
      });

      test("shows the node's reason for rejecting wrong credentials", async () => {
        const driver = await openAs(mechanism, mechanism === 'OAUTHBEARER' ? 'other-app' : 'alice', 'wrong');
        const reason = mechanism === 'OAUTHBEARER' ? "the token's aud claim" : 'Invalid username or password';
        await expect(driver.call('send', { topic: 'logins' })).rejects.toThrow(reason);
        await driver.call('close');
      });
    });
  });

  test("a client certificate logs in as its subject, and gets only that principal's access", async () => {
    const driver = driverFor('SSL');
    const sendAs = async (subject: string) => {
      const [{ key, cert }, identity] = [authority.issue({ subject }), join(files, `${subject}.pem`)];
      await writeFile(identity, key + cert);
      await driver.call('open', { protocol: 'SSL', ca: join(files, 'ca.pem'), identity });
      await driver.call('send', { topic: 'logins' }).finally(() => driver.call('close'));
    };
    await sendAs('sensor');
    await expect(sendAs('intruder')).rejects.toThrow(/authoriz/i);
  });

  test('the node logs no password and no token', () => {
    expect(node.log.join('\n')).toContain('login failed');
    expect(node.log.join('\n')).not.toMatch(/sécret|eyJ/);
  });

  return () => driverFor('SASL_PLAINTEXT');
}
