// Decides what `npm run qualify` runs, how it fits the brokers to the host, and how much it may write. It does no I/O.

import { defaultShards } from '#ts/model/config/sizing';
import { consumedSizeOf, defaultPartitions, type HostSetup } from '../harness/host-setup.js';
import type { PlannedCase } from '../harness/plan.js';
import { kafkaScenarios } from '../scenarios/kafka-scenarios.js';

export const GiB = 2 ** 30;

/** A directory that the user has given. */
export interface Drive {
  readonly path: string;
  /** The device number of its filesystem. Directories that have the same one share their free space. */
  readonly device: number;
  readonly freeSize: number;
}

export interface Plan {
  readonly cases: readonly PlannedCase[];
  /** The expected duration of `millrace qualify`, and of everything. */
  readonly qualifySeconds: number;
  readonly seconds: number;
  readonly runSeconds: number;
  readonly runSizeMax: number;
  /** The most bytes of records that the command writes, to all drives together. */
  readonly writtenSizeMax: number;
}

/**
 * `runs` is that of `runCountOf`. `qualifySize` is what the two unthrottled loads of `millrace qualify` may write
 * (ts/cli/commands/qualify.ts), plus 1 GiB for the other three.
 */
const modes = {
  full: { qualifySeconds: 200, qualifySize: 67 * GiB, runs: 3, runSeconds: 20, runSizeMax: 32 * GiB, runSizeMin: 5 * GiB },
  quick: { qualifySeconds: 60, qualifySize: 3 * GiB, runs: 1, runSeconds: 1, runSizeMax: GiB, runSizeMin: GiB },
};

/** The cases, with their expected seconds in a full run. None of them needs root, the Rust generator or a fixed port. */
const selection = [
  { scenario: 'kafka-produce', name: '100 B', seconds: 400 },
  { scenario: 'kafka-produce', name: '1 KiB', seconds: 400 },
  { scenario: 'kafka-consume', name: '100 B first read', seconds: 330 },
  { scenario: 'kafka-consume', name: '1 KiB first read', seconds: 180 },
  { scenario: 'many-groups', name: '1', seconds: 100 },
];
const quickCaseSeconds = 45;

/** The largest journal that `millrace tune` chooses for a shard. */
const journalSizeMax = GiB;

/**
 * Returns the plan, or one message for each drive that has too little space.
 *
 * Another program may depend on the free space, so the command uses at most half of it. The journals take their part of that
 * half. The rest must hold two runs, because a deleted topic's files remain for a while. Say that a drive has 100 GiB free and
 * gets 16 shards: half is 50 GiB, the journals take 16, and a run may have 17.
 */
export function planFor(drives: readonly Drive[], coresCount: number, isQuick: boolean): Plan | readonly string[] {
  const mode = modes[isQuick ? 'quick' : 'full'];
  const shardsPerDrive = defaultShards(coresCount, Number.POSITIVE_INFINITY, drives.length) / drives.length;
  const spaces = drives.map(({ path, device, freeSize }) => {
    const journalsSize = drives.filter((other) => other.device === device).length * shardsPerDrive * journalSizeMax;
    return { path, freeSize, runSize: (freeSize / 2 - journalsSize) / 2, neededSize: 2 * (journalsSize + 2 * mode.runSizeMin) };
  });
  const problems = spaces
    .filter(({ freeSize, neededSize }) => freeSize < neededSize)
    .map(({ path, freeSize, neededSize }) => `${path} has ${Math.floor(freeSize / GiB)} GiB free, and needs ${neededSize / GiB}`);
  if (problems.length > 0) return problems;

  const runSizeMax = Math.floor(Math.min(mode.runSizeMax, ...spaces.map(({ runSize }) => runSize)));
  const cases = selection.map((selected) => plannedCase(selected, isQuick));
  const countOf = (name: string) => selection.filter(({ scenario }) => scenario === name).length;
  // Each variant has a warm-up and its measured runs. Producing has three variants, and consuming two.
  const caseSizes = countOf('kafka-produce') * 3 * runSizeMax + countOf('kafka-consume') * 2 * consumedSizeOf({ isQuick });
  return {
    cases,
    qualifySeconds: mode.qualifySeconds,
    seconds: cases.reduce((sum, { scenario }) => sum + (scenario.seconds ?? 0), mode.qualifySeconds),
    runSeconds: mode.runSeconds,
    runSizeMax,
    writtenSizeMax: mode.qualifySize + (1 + mode.runs) * caseSizes,
  };
}

function plannedCase({ scenario: scenarioName, name, seconds }: (typeof selection)[number], isQuick: boolean): PlannedCase {
  const scenario = kafkaScenarios.find((each) => each.name === scenarioName);
  if (scenario === undefined) throw new Error(`the bench has no scenario "${scenarioName}"`);
  return {
    scenario: { ...scenario, seconds: isQuick ? quickCaseSeconds : seconds },
    case: name,
    coresAwake: scenario.coresAwake.filter((mode) => mode !== 'on'),
  };
}

/** What `millrace qualify` has found out about the host. */
interface Sizes {
  readonly shards: number;
  readonly drivesCount: number;
  readonly coresCount: number;
  readonly memorySize: number;
}

/**
 * Gives every shard, and so every drive, the same number of partitions. Kafka's threads grow from their defaults of 8 and 3. Its
 * heap stops at the 6 GiB of the production example in its documentation, because it needs the rest as page cache.
 */
export function sizingFor({ shards, drivesCount, coresCount, memorySize }: Sizes): Pick<HostSetup, 'partitions' | 'kafka'> {
  const clamp = (value: number, min: number, max: number) => Math.min(Math.max(Math.floor(value), min), max);
  return {
    partitions: Math.ceil(defaultPartitions / shards) * shards,
    kafka: {
      heapGib: clamp(memorySize / 8 / GiB, 1, 6),
      ioThreads: Math.max(8, 4 * drivesCount),
      networkThreads: clamp(coresCount / 4, 3, 8),
    },
  };
}
