import { expect, test } from 'vitest';
import type { LocalLog } from '../../model/tiering.js';
import type { Change, RemoteLog } from './catalog.js';
import { advanceStart, nextUpload, retentionStart, sortable, takeOver, trimOffset } from './rules.js';
import { CatalogCopy, name, Replica } from './simulation.fixture.js';

/** A remote log of epoch 1 whose segments have 10 offsets and 100 bytes each. A segment's newest timestamp is its end. */
function catalogOf(count: number, epochs = [{ leaderEpoch: 1, start: 0 }]) {
  const changes = Array.from({ length: count }, (_, index): Change => {
    const [base, end] = [10 * index, 10 * index + 10];
    const rest = { size: 100, maxTimestamp: end, uploadedMs: 0, indexSize: 0, indexCrc32: 0 };
    return [`topic/0/${sortable(base)}`, { kind: 'stored', base, end, ...rest }];
  });
  changes.push(['topic/0', { kind: 'head', leaderEpoch: epochs.at(-1)?.leaderEpoch ?? 1, start: 0, end: 10 * count, epochs }]);
  const catalog = new CatalogCopy().catchUp(changes);
  const remote = catalog.logOf(name);
  const repeat = (rule: (log: RemoteLog) => readonly Change[]) => {
    for (let next = rule(remote); next.length > 0; next = rule(remote)) {
      changes.push(...next);
      catalog.catchUp(changes);
    }
  };
  return { catalog, remote, repeat };
}

function localOf(start: number, end: number, fields: Partial<LocalLog> = {}): LocalLog {
  return { ...Object.assign(new Replica(10), { start, records: Array(end).fill(1), leaderEpoch: 1 }).log, ...fields };
}

function withRetention(local: LocalLog, ms: number, size: number): LocalLog {
  return { ...local, settings: { ...local.settings, retention: { ms, size } } };
}

test.each([20, 0])('retention.bytes counts each segment once while the disk has files from offset %i', (firstBase) => {
  const local = localOf(20, 50, { segments: localOf(firstBase, 50).segments });
  const startWith = (size: number) => retentionStart(catalogOf(4).remote, withRetention(local, -1, size));
  expect([-1, 500, 401, 400, 300].map(startWith)).toEqual([0, 0, 0, 10, 20]);
});

test('retention.ms reaches the local log only once every remote segment before it has expired', () => {
  const startAt = (wallMs: number) =>
    retentionStart(catalogOf(2).remote, withRetention(localOf(20, 50, { wallMs, retentionStart: 40 }), 100, -1));
  expect([110, 111, 121].map(startAt)).toEqual([0, 10, 40]);
});

test('a segment is not uploaded while it is active, holds an open transaction, or copying is disabled', () => {
  const planned = (local: LocalLog) => nextUpload(catalogOf(2).remote, local, 'id');
  const local = localOf(0, 35);
  expect(planned(local)).toMatchObject({ from: 20, until: 30 });
  expect(planned(localOf(0, 25))).toBeUndefined();
  expect(planned(localOf(0, 25, { localRetentionStart: 25 }))).toMatchObject({ from: 20, until: 25 });
  expect(planned({ ...local, lastStable: 29 })).toBeUndefined();
  expect(planned({ ...local, settings: { ...local.settings, isCopyDisabled: true } })).toBeUndefined();
});

test('a leader deletes nothing locally before it has taken over, and a deposed one changes nothing', () => {
  const { remote, repeat } = catalogOf(2);
  const [deposed, next] = [localOf(0, 50), localOf(0, 50, { leaderEpoch: 2 })];
  expect(trimOffset(remote, next)).toBe(0);
  repeat((log) => takeOver(log, next));
  expect([trimOffset(remote, next), trimOffset(remote, deposed)]).toEqual([20, 0]);
  expect([...takeOver(remote, deposed), ...advanceStart(remote, deposed, 10)]).toEqual([]);
});

test('an unclean election cuts hundreds of segments in several writes, and their objects stay', () => {
  const { catalog, remote, repeat } = catalogOf(500);
  repeat((log) => takeOver(log, localOf(10, 25, { leaderEpoch: 2 })));
  expect(remote).toMatchObject({ head: { leaderEpoch: 2, start: 0, end: 25 }, size: 250 });
  expect([remote.detached.size, catalog.discarded.size]).toEqual([497, 0]);
});

test('an upload is kept if the catalog is so outdated that its records have left the disk', () => {
  const remote = { ...catalogOf(2).remote, uploads: new Set(['upload']) };
  const fateWith = (localStart: number) => takeOver(remote, localOf(localStart, 50, { leaderEpoch: 2 }))[0]?.[1]?.kind;
  expect([20, 30].map(fateWith)).toEqual(['discarded', 'detached']);
});

test("a second unclean election drops the other branch's records, and keeps the common ones below the gap", () => {
  const { remote, repeat } = catalogOf(6, [
    { leaderEpoch: 1, start: 0 },
    { leaderEpoch: 2, start: 20 },
  ]);
  repeat((log) => takeOver(log, localOf(40, 70, { leaderEpoch: 3 })));
  expect(remote).toMatchObject({ head: { start: 0, end: 40 }, segments: [{ end: 10 }, { end: 20 }] });
});

test('the log start advances in one write, and hundreds of segments are discarded in several', () => {
  const { remote, repeat } = catalogOf(500);
  const local = localOf(4990, 5000);
  expect(advanceStart(remote, local, 4985).at(-1)?.[1]).toMatchObject({ start: 4985 });
  repeat((log) => advanceStart(log, local, 4985));
  expect(remote.segments.map(({ base }) => base)).toEqual([4980, 4990]);
});
