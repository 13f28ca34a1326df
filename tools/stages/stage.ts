import type { OptionalTool } from './optional-tools.ts';
import type { ResultParser } from './tally.ts';

/** One step of a job, such as `npm test`: a command and the parser for its result. */
export interface Stage {
  readonly name: string;
  readonly command: readonly [string, ...string[]];
  /** The test files that are added to the command, apart from those that need a missing tool. */
  readonly files?: readonly TestFile[];
  readonly count: ResultParser;
  readonly env?: Readonly<Record<string, string>>;
  /** Returns the arguments to add for `--filter PATTERN`. A stage without this does not run when a filter is given. */
  readonly filter?: (pattern: string) => readonly string[];
  /** Stages with the same lane run one at a time, in order, because they share something such as Cargo's build directory. */
  readonly lane?: string;
  /** The stage runs at the end, with no other beside it. */
  readonly runsAlone?: boolean;
  readonly needs?: readonly OptionalTool[];
  readonly secondsMax?: number;
}

export interface TestFile {
  readonly path: string;
  readonly needs: readonly OptionalTool[];
}
