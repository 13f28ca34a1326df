import { expect, test } from 'vitest';
import { defaultGroupConfigSettings, effectiveGroupConfig, groupConfigSettingsConflict } from './group-config.js';

test('a config overrides the setting of the node, and is kept within the bounds of the node', () => {
  const settings = { ...defaultGroupConfigSettings, 'group.share.heartbeat.interval.ms': 100 };
  const configs = { 'consumer.session.timeout.ms': '90000', 'share.auto.offset.reset': 'by_duration:P1DT2H3M4.5S' };
  expect(effectiveGroupConfig(configs, settings)).toMatchObject({
    consumerSessionTimeoutMs: 60_000,
    consumerHeartbeatIntervalMs: 5_000,
    shareHeartbeatIntervalMs: 100,
    shareAutoOffsetReset: { kind: 'by_duration', durationMs: 93_784_500 },
  });
});

test.each([
  [{ 'group.share.min.delivery.count.limit': 11 }, 'must not exceed group.share.max.delivery.count.limit'],
  [{ 'group.consumer.session.timeout.ms': 5_000 }, 'must be greater than group.consumer.heartbeat.interval.ms'],
])('the settings %j are in conflict', (changed, message) => {
  expect(groupConfigSettingsConflict({ ...defaultGroupConfigSettings, ...changed })).toContain(message);
});
