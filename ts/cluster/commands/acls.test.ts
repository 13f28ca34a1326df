import type { Acl } from '@millrace/protocol/security/acl';
import { expect, test } from 'vitest';
import { aclKey, aclLimits } from '../../model/security/acl-table.js';
import { securityChanges } from '../../model/security/tables.js';
import { emptyImage, type Image } from '../metadata/image.js';
import { decodeRecords, encodeRecords } from '../metadata/records/record.js';
import { reduce } from '../metadata/reducer.js';
import { snapshotRecords } from '../metadata/snapshot.js';
import { createAcls, deleteAcls } from './acls.js';
import { TestCluster } from './cluster.fixture.js';

const aclOn = (resourceName: string): Acl => ({
  resourceType: 'topic',
  patternType: 'literal',
  resourceName,
  principal: 'User:é',
  host: '*',
  operation: 'read',
  permission: 'allow',
});
const [a, b] = [aclOn('a'), aclOn('b')];

function imageWith(acls: readonly Acl[]): Image {
  const { image } = new TestCluster(1);
  return { ...image, security: { ...image.security, acls: new Map(acls.map((acl) => [aclKey(acl), ''])) } };
}

test('ACLs are stored once, kept in snapshots, and deleted by filter without changing earlier images', () => {
  const cluster = new TestCluster(1);
  cluster.commit(createAcls(cluster.image, { acls: [a, b, a] }));
  const before = cluster.image;
  expect(createAcls(before, { acls: [b] })).toMatchObject({ value: { records: [] } });
  const snapshot = decodeRecords(encodeRecords(snapshotRecords(before)));
  expect(snapshot.ok && reduce(emptyImage, snapshot.value)).toMatchObject({
    value: { after: { security: imageWith([a, b]).security } },
  });
  const deletion = deleteAcls(before, { filters: [{ resourceName: 'a' }, { resourceName: 'c' }, a] });
  const records = deletion.ok ? deletion.value.records : [];
  expect(decodeRecords(encodeRecords(records))).toEqual({ ok: true, value: records });
  expect(cluster.commit(deletion)).toEqual([[a], [], [a]]);
  expect(securityChanges(before.security, cluster.image.security)).toEqual([{ table: 'acls', key: aclKey(a), value: undefined }]);
});

test('an invalid ACL or an invalid filter changes nothing', () => {
  const image = imageWith([a]);
  expect(createAcls(image, { acls: [b, aclOn('')] })).toMatchObject({ error: { error: 'invalid-request' } });
  expect(deleteAcls(image, { filters: [{}, { operation: 'x' as 'all' }] })).toMatchObject({
    error: { error: 'invalid-request' },
  });
});

test('the number of ACLs, their total size and the size of a deletion are limited', () => {
  const full = imageWith(Array.from({ length: aclLimits.countMax }, (_, index) => aclOn(String(index))));
  expect(createAcls(full, { acls: [aclOn('7')] }).ok).toBe(true);
  expect(createAcls(full, { acls: [a] })).toMatchObject({ error: { error: 'policy-violation' } });
  expect(deleteAcls(full, { filters: [{}] })).toMatchObject({ error: { message: expect.stringContaining('narrower') } });
  const long = Array.from({ length: 2_000 }, (_, index) => aclOn(String(index).padEnd(1_000, '.')));
  for (const decision of [createAcls(imageWith([]), { acls: long }), deleteAcls(imageWith(long), { filters: [{}] })])
    expect(decision).toMatchObject({ error: { message: expect.stringContaining('characters in total') } });
  const heavy = imageWith([aclOn('x'.repeat(aclLimits.tableLengthMax))]);
  expect(createAcls(heavy, { acls: [a] })).toMatchObject({ error: { error: 'policy-violation' } });
});

test('a deletion may name many resources, but may not scan the whole table for each of many filters', () => {
  const image = imageWith(Array.from({ length: 2_001 }, (_, index) => aclOn(`t${index}`)));
  const filters = Array.from({ length: aclLimits.filtersMax }, (_, index) => ({ resourceName: `t${index}` }));
  expect(deleteAcls(image, { filters })).toMatchObject({ value: { records: { length: 1_000 } } });
  const scans = filters.map((filter) => ({ ...filter, patternType: 'match' as const }));
  expect(deleteAcls(image, { filters: scans })).toMatchObject({ error: { message: expect.stringContaining('comparisons') } });
});
