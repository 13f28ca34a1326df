import type { Result } from '../results.js';
import type { Markup } from './markup.js';

/** One or more charts under a common title. */
export interface Plot {
  readonly title: string;
  readonly drawings: readonly Markup[];
}

export function caseOf({ case: name, spinners }: Result): string {
  return spinners === 'none' ? name : `${name}, spinners ${spinners}`;
}
