// What the cases of the `drive` scenario share.

import type { DeviceCounts } from '../../harness/loop-drive.js';
import type { Numbers } from '../../harness/measurement.js';
import { type ResourceUsage, serverSeconds, usageNumbers } from '../../harness/meters/usage.js';
import type { MillraceNode } from '../../harness/node.js';
import type { ScenarioContext } from '../../harness/scenario.js';
import { perRun } from '../../harness/statistics.js';
import type { PerfProduced } from '../../load/kafka/perf-tools.js';

export interface Setup {
  readonly context: ScenarioContext;
  readonly jars: string;
  readonly filesystem: string;
  /** Starts the build that is measured, with the options from the command line. */
  startNode(data: string, ...options: string[]): Promise<MillraceNode>;
}

export interface DriveRun extends ResourceUsage {
  readonly client: PerfProduced;
  readonly device: DeviceCounts;
  /** Bytes of batches in the topic's segments. */
  readonly storedSize: number;
}

export function numbersOf(variant: string, runs: readonly DriveRun[]): Numbers {
  const gigabytes = ({ storedSize }: DriveRun) => storedSize / 1e9;
  const mebibytes = ({ storedSize }: DriveRun) => storedSize / 2 ** 20;
  return {
    [`${variant}_device_bytes_per_byte`]: perRun(runs, ({ device, storedSize }) => device.bytes / storedSize),
    [`${variant}_device_writes_per_mib`]: perRun(runs, (run) => run.device.writes / mebibytes(run)),
    [`${variant}_device_flushes_per_mib`]: perRun(runs, (run) => run.device.flushes / mebibytes(run)),
    [`${variant}_p50_ms`]: perRun(runs, ({ client }) => client.p50Ms),
    [`${variant}_p99_ms`]: perRun(runs, ({ client }) => client.p99Ms),
    [`${variant}_cpu_per_gb`]: perRun(runs, (run) => serverSeconds(run) / gigabytes(run)),
    ...usageNumbers(variant, runs, 'gb', gigabytes),
    [`${variant}_busiest_client_thread`]: perRun(runs, ({ client }) => client.busiestThreadShare),
  };
}
