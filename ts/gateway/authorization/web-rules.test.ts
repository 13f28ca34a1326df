import { failed, ok } from '@millrace/common/result';
import type { ResourceType } from '@millrace/protocol/security/acl';
import { expect, test, vi } from 'vitest';
import { noAuditLog } from '../../model/security/audit.js';
import { SecurityReplica } from '../../model/security/tables.js';
import { Access } from './access.js';
import { AclAuthorizer } from './acl-authorizer.js';
import { visibleGroups, visibleTransactions } from './web-rules.js';

/** A super user with a token that may only describe one resource. */
function accessTo(resourceType: ResourceType, resourceName: string): Access {
  const policy = { superUsers: ['User:admin'], allowsEveryoneWithoutAcl: false };
  const authorizer = new AclAuthorizer(policy, { security: new SecurityReplica(), onDenied: () => undefined });
  const scope = [{ resourceType, resourceName, patternType: 'literal', operation: 'describe' } as const];
  const principal = { name: 'User:admin', host: '127.0.0.1', scope };
  return new Access({ authorizer, audit: noAuditLog }, { principal, protocol: 'http', request: 'test' });
}

test.each([
  ['topic', 'prices', 0, 0],
  ['group', 'readers', 1, 0],
  ['transactional-id', 'billing', 0, 1],
  ['cluster', 'kafka-cluster', 1, 1],
] as const)(
  'with describe on a %s, the coordinators are asked only for listings that could show something',
  async (type, name, ...counts) => {
    const [groups, transactions] = [vi.fn(async () => ok([])), vi.fn(async () => ok([]))];
    expect(await visibleGroups(accessTo(type, name), groups)).toEqual(ok([]));
    expect(await visibleTransactions(accessTo(type, name), transactions)).toEqual(ok([]));
    expect([groups.mock.calls.length, transactions.mock.calls.length]).toEqual(counts);
  },
);

test('a listing of transactions that fails does not name the partition that was in the way', async () => {
  const list = async () => failed({ error: 'leader-not-available', message: 'salaries-0 has no leader' } as const);
  expect(await visibleTransactions(accessTo('transactional-id', 'billing'), list)).toEqual(
    failed({ error: 'leader-not-available' }),
  );
});
