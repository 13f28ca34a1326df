import { sleep } from '../../harness/scenario.js';
import type { Report } from '../checks/history.js';
import type { SecuredCluster } from '../cluster.js';
import { roundMs } from '../plan.js';

/** What every client needs. */
export interface Load {
  readonly cluster: SecuredCluster;
  readonly directory: string;
  readonly rate: number;
  readonly report: Report;
  /** Fires when writers must stop. Readers continue until the process exits. */
  readonly writingEnded: AbortSignal;
}

/** Runs rounds until writing ends. Time lost in a stall is not made up. */
export async function inRounds({ writingEnded }: Load, run: (round: number) => Promise<void>): Promise<void> {
  for (let round = 0; !writingEnded.aborted; round++) await Promise.all([run(round), sleep(roundMs)]);
}
