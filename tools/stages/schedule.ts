// Runs stages side by side. Some use a whole core, and many mostly wait for a timeout or an election, so no fixed number suits
// them all. One stage more than there are cores always runs. More are added, one at a time, while the machine has idle CPU.

import { availableParallelism, cpus, totalmem } from 'node:os';
import { setTimeout } from 'node:timers/promises';
import type { Stage } from './stage.ts';

const sampleMs = 2_000;
const idleShareMin = 0.25;
/** The memory that a stage with a cluster and a few JVMs needs. */
const stageMemorySize = 2 * 2 ** 30;

/**
 * The most stages that run at once by default. With more, a cluster can miss its heartbeats when all of them get busy together.
 */
export const defaultConcurrency = Math.max(1, Math.min(2 * availableParallelism() + 1, Math.round(totalmem() / stageMemorySize)));

/** Calls `run` for each stage, in order as far as their lanes allow. */
export async function schedule(
  stages: readonly Stage[],
  concurrency: number,
  run: (stage: Stage) => Promise<void>,
): Promise<void> {
  // Lanes come first, because one that started late would be left to finish by itself.
  const waiting = stages
    .filter(({ runsAlone }) => !runsAlone)
    .sort((a, b) => Number(a.lane === undefined) - Number(b.lane === undefined));
  const running = new Map<Stage, Promise<unknown>>();
  const canStart = ({ lane }: Stage) => lane === undefined || ![...running.keys()].some((other) => other.lane === lane);
  let isIdle = false;
  while (waiting.length + running.size > 0) {
    const hasRoom = running.size < concurrency && (running.size <= availableParallelism() || isIdle);
    const stage = hasRoom ? waiting.find(canStart) : undefined;
    if (stage === undefined) {
      isIdle = (await Promise.race([...running.values(), hasIdleCpu()])) === true;
      continue;
    }
    waiting.splice(waiting.indexOf(stage), 1);
    running.set(
      stage,
      run(stage).finally(() => running.delete(stage)),
    );
    isIdle = false;
  }
  for (const stage of stages) if (stage.runsAlone) await run(stage);
}

async function hasIdleCpu(): Promise<boolean> {
  // Waiting for a disk counts as busy, because Node does not report that time.
  const idleMs = () => cpus().reduce((sum, { times }, _, { length }) => sum + times.idle / length, 0);
  const before = idleMs();
  await setTimeout(sampleMs, undefined, { ref: false });
  return (idleMs() - before) / sampleMs >= idleShareMin;
}
