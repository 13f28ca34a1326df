import { expect, test } from 'vitest';
import { defaultGroupConfigSettings } from '../../model/config/group-config.js';
import type { ConfigChange } from '../../model/config/topic-changes.js';
import { emptyImage, type Image } from '../metadata/image.js';
import { reduce } from '../metadata/reducer.js';
import { snapshotRecords } from '../metadata/snapshot.js';
import { alterGroupConfigs } from './alter-group-configs.js';
import { TestCluster } from './cluster.fixture.js';

const settings = { ...defaultGroupConfigSettings, 'group.consumer.min.session.timeout.ms': 1_000 };
const earliest = { 'share.auto.offset.reset': 'earliest' };
const alter = (image: Image, change: Partial<ConfigChange>, groupId = 'g') =>
  alterGroupConfigs(image, { groupId, set: {}, reset: [], ...change }, settings);

test('configs are normalized, merged, kept in snapshots, and forgotten with the last one', () => {
  const cluster = new TestCluster(1);
  cluster.commit(alter(cluster.image, { set: earliest }));
  cluster.commit(alter(cluster.image, { set: { 'consumer.session.timeout.ms': ' +6000' } }));
  const groupConfigs = new Map([['g', { ...earliest, 'consumer.session.timeout.ms': '6000' }]]);
  expect(cluster.image.groupConfigs).toEqual(groupConfigs);
  expect(reduce(emptyImage, snapshotRecords(cluster.image))).toMatchObject({ value: { after: { groupConfigs } } });
  expect(alter(cluster.image, { set: earliest })).toMatchObject({ value: { records: [] } });
  cluster.commit(alter(cluster.image, { set: earliest, resetsOthers: true }));
  expect(cluster.image.groupConfigs.get('g')).toEqual(earliest);
  cluster.commit(alter(cluster.image, { reset: ['share.auto.offset.reset'] }));
  expect(cluster.image.groupConfigs.size).toBe(0);
});

test.each([
  [{ set: { 'consumer.sesion.timeout.ms': '1' } }, /Unknown group config name.*did you mean consumer.session/],
  [{ set: { 'consumer.session.timeout.ms': '60001' } }, /less than or equal to group.consumer.max.session.timeout.ms \(60000\)/],
  [{ set: { 'share.delivery.count.limit': '1' } }, /greater than or equal to group.share.min.delivery.count.limit/],
  [{ set: { 'share.delivery.count.limit': '2.5' } }, /must be an integer/],
  [{ set: { 'consumer.session.timeout.ms': '5000' } }, /must be greater than consumer.heartbeat.interval.ms \(5000\)/],
  [{ set: { 'share.auto.offset.reset': 'by_duration:PT' } }, /must be latest, earliest or by_duration/],
  [{ append: { 'share.isolation.level': ['x'] } }, /append or subtract is not allowed/],
])('rejects %j', (change, message) => {
  expect(alter(new TestCluster(1).image, change)).toMatchObject({
    error: { error: 'invalid-config', message: expect.stringMatching(message) },
  });
});

test('at the limit of configured groups, only those groups can be changed', () => {
  const groupConfigs = new Map(Array.from({ length: 10_000 }, (_, index) => [`g${index}`, earliest]));
  const image = { ...new TestCluster(1).image, groupConfigs };
  expect(alter(image, { set: earliest })).toMatchObject({ error: { error: 'policy-violation' } });
  expect(alter(image, { set: { 'share.auto.offset.reset': 'latest' } }, 'g1').ok).toBe(true);
});
