import { expect, test } from 'vitest';
import { SteppedClock } from '../repair/repair.fixture.js';
import { DiskStall } from './disk-stall.js';

/** Something that responds at once, unless it is hung. */
class Device {
  isHung = false;
  readonly waiting: (() => void)[] = [];

  readonly run = () => new Promise<void>((resolve) => this.waiting.push(resolve));
}

function createFixture(disconnectMs = 0) {
  const [disk, thread, otherThread] = [new Device(), new Device(), new Device()];
  const cluster = { haveWorkingDisks: true, hasNewLeaders: true };
  const events: string[] = [];
  const clock = new SteppedClock();
  let busyMs = 0;
  new DiskStall(5000, {
    clock: { after: (delayMs, callback) => clock.after(delayMs, callback), monotonicMs: () => clock.monotonicMs() + busyMs },
    probe: disk.run,
    hasStalledShard: () => false,
    threadPings: [thread.run, otherThread.run],
    pollVoters: () => cluster.haveWorkingDisks,
    resign: () => cluster.hasNewLeaders,
    disconnectClients: (includesAccepted) => {
      events.push(includesAccepted ? 'close all' : 'close waiting');
      busyMs += disconnectMs;
    },
    onChange: (state) => events.push(state),
  }).start();
  /** Returns what happens in this time. */
  const run = async (durationMs: number, isDiskHung: boolean) => {
    disk.isHung = isDiskHung;
    for (let ms = 0; ms < durationMs; ms += 100) {
      for (const { isHung, waiting } of [disk, thread, otherThread])
        if (!isHung) for (const resolve of waiting.splice(0)) resolve();
      await clock.advance(100);
    }
    return events.splice(0);
  };
  return { run, thread, otherThread, cluster };
}

test('stalls that are shorter than the timeout change nothing, while the disk works a third of the time', async () => {
  const { run } = createFixture();
  for (let round = 0; round < 5; round++) expect([...(await run(4500, true)), ...(await run(3000, false))]).toEqual([]);
});

test.each([true, false])(
  'a disk that is nearly always in a short stall fails over if the other disks work: %s',
  async (othersWork) => {
    const { run, cluster } = createFixture();
    cluster.haveWorkingDisks = othersWork;
    const events: string[] = [];
    for (let round = 0; round < 8; round++) events.push(...(await run(4000, true)), ...(await run(500, false)));
    expect(events).toEqual(othersWork ? ['failed-over', 'close all'] : ['stalled']);
    expect((await run(10_000, false)).at(-1)).toBe('working');
  },
);

test('a node with a hung disk fails over, disconnects its clients once there are new leaders, and comes back', async () => {
  const { run, cluster } = createFixture();
  cluster.hasNewLeaders = false;
  expect(await run(5000, true)).toEqual(['failed-over']);
  expect(await run(5000, true)).toEqual([]);
  cluster.hasNewLeaders = true;
  expect(await run(20_000, true)).toEqual(['close all']);
  expect(await run(3500, false)).toEqual(['recovering', 'working']);
});

test('a disk that works only for a moment between long stalls stays out of service', async () => {
  const { run } = createFixture();
  for (let round = 0; round < 3; round++)
    expect([...(await run(6000, true)), ...(await run(1500, false))]).toEqual(['failed-over', 'close all', 'recovering']);
});

test('nothing fails over while the disks of most voters stall, nor when those come back a moment earlier', async () => {
  const { run, cluster } = createFixture();
  cluster.haveWorkingDisks = false;
  expect([await run(14_000, true), await run(6000, true)]).toEqual([['stalled'], ['hung']]);
  cluster.haveWorkingDisks = true;
  expect([...(await run(1000, true)), ...(await run(500, false))]).toEqual(['working']);
});

test('a thread that blocks later loses its connections, and those that the kernel gives it afterwards', async () => {
  const { run, thread } = createFixture();
  await run(10_000, true);
  thread.isHung = true;
  expect(await run(2000, true)).toEqual(['close waiting', 'close all', 'close waiting', 'close waiting']);
});

test.each([
  { disconnectMs: 0, count: 100 },
  { disconnectMs: 100, count: 4 },
])(
  'while all threads are blocked, waiting connections are closed as often as the cost allows: $disconnectMs ms each time',
  async ({ disconnectMs, count }) => {
    const { run, thread, otherThread } = createFixture(disconnectMs);
    thread.isHung = otherThread.isHung = true;
    await run(10_000, true);
    expect(await run(2000, true)).toEqual(Array(count).fill('close waiting'));
    thread.isHung = otherThread.isHung = false;
    await run(1000, true);
    expect(await run(2000, true)).toEqual([]);
  },
);
