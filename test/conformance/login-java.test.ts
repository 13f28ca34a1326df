import { expect, test } from 'vitest';
import { openJava } from './java.js';
import { loginSuite } from './login-suite.js';

const driver = loginSuite((kafka) => openJava('Login', kafka));

test('the admin client creates, describes and deletes a user, which can log in meanwhile', async () => {
  const java = driver();
  const bob = { mechanism: 'SCRAM-SHA-512', name: 'bob', secret: 'wörd' };
  const using = async (credentials: object, act: () => Promise<unknown>) => {
    await java.call('open', { protocol: 'SASL_PLAINTEXT', ...credentials });
    await act().finally(() => java.call('close'));
  };
  const alice = { mechanism: 'PLAIN', name: 'alice', secret: 'sécret' };
  const send = () => java.call('send', { topic: 'logins' });
  await using(alice, () => java.call('setUser', bob));
  await using(bob, send);
  await using({ ...bob, mechanism: 'PLAIN' }, send);
  await using(alice, async () => {
    expect(await java.call('describeUser', bob)).toEqual(['SCRAM-SHA-512 8192']);
    await java.call('deleteUser', bob);
    await expect(java.call('describeUser', bob)).rejects.toThrow('ResourceNotFoundException');
  });
  await expect(using(bob, send)).rejects.toThrow('SaslAuthenticationException');
});
