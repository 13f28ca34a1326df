import type { Markup } from './markup.js';

/** One or more charts under a common title. */
export interface Plot {
  readonly title: string;
  readonly drawings: readonly Markup[];
}
