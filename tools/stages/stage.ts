import type { OptionalTool } from './optional-tools.js';
import type { ResultParser } from './tally.js';

/** One stage of `npm run check`, `npm test` or `npm run test:all`: a command and the parser for its result. */
export interface Stage {
  readonly name: string;
  readonly command: readonly [string, ...string[]];
  readonly count: ResultParser;
  readonly env?: Readonly<Record<string, string>>;
  /** Returns the arguments to add for `--filter PATTERN`. A stage without this does not run when a filter is given. */
  readonly filter?: (pattern: string) => readonly string[];
  /**
   * Background stages run one after another, at the same time as the other stages. This suits a stage that mostly waits or
   * uses only one core.
   */
  readonly isBackground?: boolean;
  /** The stage, and those after it, start only when all earlier stages have ended, also those in the background. */
  readonly isBarrier?: boolean;
  readonly needs?: OptionalTool;
  /** Without this tool, the stage runs but leaves out some of its tests. That is reported like a skipped stage. */
  readonly partlyNeeds?: OptionalTool;
  readonly secondsMax?: number;
}
