import type { CleaningPlan } from '../../native/cleaning.js';
import type { Cleaning, CompactedLog, PlanEnd } from '../../shard/cleaning.js';
import type { CleanedShard } from '../cleaner/scheduler.js';

/** A call from the cleaner's scheduler to a shard's `Cleaning`. */
export type CleaningCall =
  | { readonly name: 'survey' }
  | { readonly name: 'plan'; readonly log: CompactedLog }
  | { readonly name: 'end'; readonly log: CompactedLog; readonly planId: number; readonly end: PlanEnd };

export function remoteCleaning(send: (call: CleaningCall) => Promise<unknown>): CleanedShard {
  return {
    survey: () => send({ name: 'survey' }) as Promise<readonly CompactedLog[]>,
    plan: (log) => send({ name: 'plan', log }) as Promise<CleaningPlan | undefined>,
    end: (log, planId, end) => send({ name: 'end', log, planId, end }) as Promise<boolean>,
  };
}

export function serveCleaning(cleaning: Cleaning, call: CleaningCall): unknown {
  if (call.name === 'survey') return cleaning.survey();
  return call.name === 'plan' ? cleaning.plan(call.log) : cleaning.end(call.log, call.planId, call.end);
}
