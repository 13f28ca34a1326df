import { expect, test } from 'vitest';
import { faultKinds, isHostFault, planEpisodes } from './schedule.mjs';

test('a seed always gives the same schedule, and another seed a different one', () => {
  expect(planEpisodes(7, 300, faultKinds)).toEqual(planEpisodes(7, 300, faultKinds));
  expect(planEpisodes(8, 300, faultKinds)).not.toEqual(planEpisodes(7, 300, faultKinds));
});

test('a schedule uses every requested kind and no other', () => {
  const kindsOf = (kinds: Parameters<typeof planEpisodes>[2]) =>
    new Set(planEpisodes(1, 60, kinds).flatMap(({ faults }) => faults.map(({ kind }) => kind)));
  expect(kindsOf(faultKinds)).toEqual(new Set(faultKinds));
  expect(kindsOf(['pause', 'wipe'])).toEqual(new Set(['pause', 'wipe']));
  expect(kindsOf([])).toEqual(new Set());
});

test('a directory is wiped only when the cluster has recovered from all earlier faults', () => {
  const episodes = planEpisodes(3, 7200, faultKinds);
  const wipes = episodes.flatMap(({ faults }, index) =>
    faults.flatMap(({ kind, delayMs }) => (kind === 'wipe' ? [{ delayMs, before: episodes[index - 1] }] : [])),
  );
  expect(wipes.length).toBeGreaterThan(20);
  expect(wipes.filter(({ delayMs, before }) => delayMs > 0 || before?.awaitsRecovery === false)).toEqual([]);
});

test('a fault of a disk or a clock overlaps with no other, and the cluster recovers before and after it', () => {
  const episodes = planEpisodes(3, 3600, faultKinds);
  const surroundings = episodes.flatMap(({ faults, awaitsRecovery }, index) =>
    faults.some(({ kind }) => isHostFault(kind))
      ? [`${episodes[index - 1]?.awaitsRecovery ?? true} ${faults.length} ${awaitsRecovery}`]
      : [],
  );
  expect(new Set(surroundings)).toEqual(new Set(['true 1 true']));
});
