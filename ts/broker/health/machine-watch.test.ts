import { expect, test } from 'vitest';
import { type MachineTotals, machineBusy } from './machine-watch.js';

const speed = 125e6;
const before: MachineTotals = {
  atMs: 1000,
  cores: { busy: 100, all: 1000 },
  quota: { busy: 0, all: 0 },
  cards: [{ name: 'eth0', speed, received: 5e9, sent: 1e9 }],
};

test('computes the utilization of the cores and the busiest interface between two samples', () => {
  const now: MachineTotals = {
    atMs: 3000,
    cores: { busy: 400, all: 1400 },
    quota: { busy: 0, all: 0 },
    cards: [
      { name: 'eth0', speed, received: 5e9 + speed, sent: 1e9 + speed / 2 },
      // This interface appeared after the first sample, so its earlier traffic does not count.
      { name: 'eth1', speed, received: 9e9, sent: 9e9 },
    ],
  };
  expect(machineBusy(before, now)).toEqual({ coresBusy: 0.75, networkBusy: 0.5 });
});

test('counts an exhausted CPU quota as busy cores', () => {
  const now = { ...before, atMs: 2000, cores: { busy: 110, all: 2000 }, quota: { busy: 19, all: 20 } };
  expect(machineBusy(before, now)).toEqual({ coresBusy: 0.95, networkBusy: 0 });
});

test('reports zero for two samples without any activity between them', () => {
  expect(machineBusy(before, { ...before, atMs: 1001 })).toEqual({ coresBusy: 0, networkBusy: 0 });
});
