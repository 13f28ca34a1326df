import { join } from 'node:path';
import { AuthorizationError } from '@millrace/client';
import { adminClient } from '@millrace/client/admin';
import { afterAll, expect, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll, startNode } from '../../support/node-process.mjs';
import { startSecuredNode } from '../../support/security/secured-node.js';
import { userAuth } from '../../support/security/web-clients.js';

removeDirectoriesAfterwards();
afterAll(killAll);

test('a start with security turned off lets an operator return to the super users of the file', async () => {
  const data = join(await newDirectory(), 'data');
  let node = await startSecuredNode([], data);
  const setSuperUsers = (sender: string, names: string) =>
    adminClient(node.url, { auth: userAuth(sender) }).alterSettings({ set: { 'super.users': names } });
  await setSuperUsers('admin', 'User:admin;User:alice');
  await setSuperUsers('alice', 'User:alice');
  await expect(setSuperUsers('admin', 'User:admin')).rejects.toThrow(AuthorizationError);

  await node.kill('SIGTERM');
  node = await startNode(data, ['--security-turn-off']);
  await adminClient(node.url).alterSettings({ reset: ['super.users'] });
  await node.kill('SIGTERM');
  node = await startSecuredNode([], data);
  await setSuperUsers('admin', 'User:admin');
});
