import { type Client, connect } from '@millrace/client';
import type { HardwareProfile } from '../../model/config/hardware-profile.js';
import { coresAllowed, coresTime } from '../../native/cores.js';
import { type Bottleneck, findBottleneck, type Load } from './limits.js';
import type { Prediction } from './predict.js';
import { TrialNode } from './trial-node.js';
import { runCatchUp, runIngest, runSteady, type WorkloadName, type WorkloadResult } from './workloads.js';

export interface Trial {
  readonly workload: WorkloadName;
  readonly predicted: Prediction;
  readonly measured: WorkloadResult;
  /** Prediction error relative to the measured value. Negative if the prediction was too low. */
  readonly errors: { readonly rate: number; readonly p50: number; readonly p99: number };
  readonly limit: Bottleneck;
  readonly load: Load;
}

const runs: Readonly<Record<WorkloadName, (client: Client, durationMs: number) => Promise<WorkloadResult>>> = {
  steady: runSteady,
  ingest: runIngest,
  'catch-up': runCatchUp,
};

/**
 * Starts a node with the profile in a separate process, and runs each workload against it from this process for
 * `durationMs`.
 */
export async function verify(
  directory: string,
  profile: HardwareProfile,
  predictions: readonly Prediction[],
  durationMs: number,
  onProgress: (what: string) => void,
): Promise<readonly Trial[]> {
  onProgress('starting a node');
  const node = await TrialNode.start(directory, profile);
  try {
    return await runTrials(node, predictions, durationMs, onProgress);
  } finally {
    await node.stop();
  }
}

async function runTrials(
  node: TrialNode,
  predictions: readonly Prediction[],
  durationMs: number,
  onProgress: (what: string) => void,
): Promise<readonly Trial[]> {
  const client = await connect(node.gateway, { clientId: 'millrace-tune' });
  const trials: Trial[] = [];
  try {
    for (const predicted of predictions) {
      onProgress(`workload ${predicted.workload}`);
      trials.push(await runTrial(node, client, predicted, durationMs));
    }
    return trials;
  } finally {
    client.destroy();
  }
}

async function runTrial(node: TrialNode, client: Client, predicted: Prediction, durationMs: number): Promise<Trial> {
  const { workload } = predicted;
  const stopwatch = startLoadMeasurement(node);
  const measured = await runs[workload](client, durationMs);
  const load = stopwatch();
  const errors = {
    rate: relativeError(predicted.rate, measured.rate),
    p50: relativeError(predicted.p50Ms, measured.p50Ms),
    p99: relativeError(predicted.p99Ms, measured.p99Ms),
  };
  return { workload, predicted, measured, errors, limit: findBottleneck(load, workload === 'steady'), load };
}

/** Starts measuring CPU use, with this process as the client. The returned function ends the measurement. */
function startLoadMeasurement(node: TrialNode): () => Load {
  const cores = coresAllowed();
  const [startedAt, ownBefore, before, coresBefore] = [performance.now(), process.cpuUsage(), node.cpu(), coresTime(cores)];
  return () => {
    const elapsedMs = performance.now() - startedAt;
    const { user, system } = process.cpuUsage(ownBefore);
    const { processMs, threadsMs } = node.cpu();
    const threads = [...threadsMs].map(([thread, ms]) => ms - (before.threadsMs.get(thread) ?? 0));
    const { busy, all } = coresTime(cores);
    const [client, nodeLoad] = [(user + system) / 1000 / elapsedMs, (processMs - before.processMs) / elapsedMs];
    const used = (cores.length * (busy - coresBefore.busy)) / Math.max(1, all - coresBefore.all);
    return {
      client,
      thread: Math.max(...threads) / elapsedMs,
      node: nodeLoad,
      backgroundLoad: Math.max(0, used - client - nodeLoad),
      coresCount: cores.length,
    };
  };
}

function relativeError(predicted: number, measured: number): number {
  return measured === 0 ? Number.POSITIVE_INFINITY : (predicted - measured) / measured;
}
