import { count } from '../format/numbers.js';
import type { ReadState } from './reading.js';

/** The list's status: a short label and an optional explanation. */
export interface Summary {
  readonly label: string;
  readonly advice: string;
}

export function summaryOf({ phase, isPaused }: ReadState, isConnected: boolean, isSampling: boolean): Summary {
  if (phase.name === 'ended') return { label: 'Ended', advice: phase.why };
  if (phase.name === 'failed') return { label: 'Failed', advice: phase.why };
  if (!isConnected) return { label: 'Reconnecting…', advice: 'Reading resumes at the same position when the node is back.' };
  if (isPaused) return { label: 'Paused', advice: 'No records are skipped. Reading resumes where it stopped.' };
  switch (phase.name) {
    case 'opening':
      return { label: 'Opening…', advice: '' };
    case 'catching-up':
      return { label: 'Reading…', advice: '' };
    case 'held':
      return { label: 'Page full', advice: 'More records are available.' };
    case 'live':
      return isSampling
        ? { label: 'Live, sampled', advice: 'Records are arriving faster than they can be shown, so this is a sample.' }
        : { label: 'Live', advice: '' };
  }
}

export interface Counts {
  readonly received: number;
  readonly matched: number;
  readonly shown: number;
}

/** Formats the counts, such as "Showing 12 of 3,400 received". With a filter, it also gives the number of matches. */
export function countsText({ received, matched, shown }: Counts, isFiltered: boolean): string {
  const of = isFiltered ? `${count(matched)} matching, ${count(received)} received` : `${count(received)} received`;
  return `Showing ${count(shown)} of ${of}`;
}
