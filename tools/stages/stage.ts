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
   * The test files or scripts that the stage runs. Its result stands until the product changes, or one of these files, or a file
   * that they name (fingerprints.ts). Without this list, any change in the repository counts.
   */
  readonly inputs?: readonly string[];
  /** Stages with the same lane run one at a time, in order, because they share something such as Cargo's build directory. */
  readonly lane?: string;
  /** The stage runs at the end, with no other beside it. */
  readonly runsAlone?: boolean;
  readonly needs?: readonly OptionalTool[];
  /** Without this tool, the stage runs but leaves out some of its tests. That is reported like a skipped stage. */
  readonly partlyNeeds?: OptionalTool;
  readonly secondsMax?: number;
}
