import type { SearchPage } from '@millrace/client/admin';
import { count, counted } from '../format/numbers.js';

/**
 * What the record list is doing. A search is `held` at a full page, and `incomplete` if it ended but could not read everything.
 */
export type Phase =
  | { readonly name: 'opening' | 'searching' | 'held' | 'cancelled' | 'done' | 'incomplete' | 'live' }
  | { readonly name: 'ended' | 'failed'; readonly why: string };

export interface ReadState {
  readonly phase: Phase;
  readonly isPaused: boolean;
}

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
    case 'searching':
      return { label: 'Searching…', advice: '' };
    case 'cancelled':
      return { label: 'Cancelled', advice: 'Records that were not searched yet may match too.' };
    case 'done':
      return { label: 'Done', advice: '' };
    case 'incomplete':
      return { label: 'Incomplete', advice: 'Parts of the topic could not be read.' };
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

export interface SearchCounts {
  readonly found: number;
  /** Records that a term could not be tested on. */
  readonly undecoded: number;
  readonly progress: SearchPage['progress'];
}

/** Formats the counts of a search, such as "4 found in 300 of 1,000 records". */
export function searchText({ found, progress }: SearchCounts): string {
  if (progress === undefined) return `${count(found)} found`;
  const { searched, total } = progress;
  return `${count(found)} found in ${searched < total ? `${count(searched)} of ` : ''}${counted(total, 'record')}`;
}
