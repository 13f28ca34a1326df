// Runs `millrace load` inside a scenario's process.

import type { Target } from '#ts/load/driver';
import { type LoadTestOptions, runLoadTest } from '#ts/load/load-test';
import type { LoadResult } from '#ts/load/result';
import type { Threads } from '#ts/load/run';
import { problemsOf } from '#ts/load/summary';
import { defaultWorkload, type Workload } from '#ts/load/workload';

export const kafkaTarget = (address: string): Target => ({ protocol: 'kafka', bootstrap: address.split(',') });

/** Runs a workload, and throws if the test fails. */
export async function measureLoad(
  target: Target,
  threads: Threads,
  changes: Partial<Workload>,
  options?: Pick<LoadTestOptions, 'onProgress' | 'payloads'>,
): Promise<LoadResult> {
  const workload = { ...defaultWorkload, warmupSeconds: 1, ...changes };
  const result = await runLoadTest({ target, workload, threads, prefix: 'bench-', ...options });
  const [problem] = problemsOf(result);
  if (problem !== undefined) throw new Error(problem);
  return result;
}
