import type { SearchPage } from '@millrace/client/admin';
import { count, counted } from '../format/numbers.js';

// The status line above the console's record list: what the list is doing, and how many records it has seen. The list either
// follows a topic live, or shows the results of a search a page at a time.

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

const summaries = {
  opening: { label: 'Opening…', advice: '' },
  searching: { label: 'Searching…', advice: '' },
  cancelled: { label: 'Cancelled', advice: 'Records that were not searched yet may match too.' },
  done: { label: 'Done', advice: '' },
  incomplete: { label: 'Incomplete', advice: 'Parts of the topic could not be read.' },
  held: { label: 'Page full', advice: 'More records are available.' },
  live: { label: 'Live', advice: '' },
  sampled: { label: 'Live, sampled', advice: 'Records are arriving faster than they can be shown, so this is a sample.' },
} as const;

export function summaryOf({ phase, isPaused }: ReadState, isConnected: boolean, isSampling: boolean): Summary {
  if (phase.name === 'ended') return { label: 'Ended', advice: phase.why };
  if (phase.name === 'failed') return { label: 'Failed', advice: phase.why };
  if (!isConnected) return { label: 'Reconnecting…', advice: 'Reading resumes at the same position when the node is back.' };
  if (isPaused) return { label: 'Paused', advice: 'No records are skipped. Reading resumes where it stopped.' };
  return summaries[phase.name === 'live' && isSampling ? 'sampled' : phase.name];
}

export interface Counts {
  /** Records received since reading started. */
  readonly received: number;
  /** Received records that match the filter. */
  readonly matched: number;
  /** Matching records that were added to the list. */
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
