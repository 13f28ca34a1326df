export interface CampaignArguments {
  readonly seed: string | undefined;
  readonly resumes: boolean;
  readonly seconds: number;
  /** An empty list selects all targets. */
  readonly targets: readonly string[];
  /** Whether to reuse the build of the tests. A short run would finish sooner than a release build. */
  readonly usesTestBuild: boolean;
  /** The remaining arguments, which are passed to the targets. */
  readonly rest: readonly string[];
}

const secondsDefault = 60;

const testBuild = '--test-build';

/**
 * Parses `--seed S`, `--seconds N` and `--target T` (repeatable), each also as `--name=value`, `--resume` and `--test-build`.
 * Returns an error message on failure.
 */
export function parseCampaignArguments(args: readonly string[]): CampaignArguments | string {
  const given = { seed: [] as string[], seconds: [] as string[], target: [] as string[] };
  const rest: string[] = [];
  const valued = args.filter((word) => word !== testBuild && word !== '--resume');
  const words = valued.flatMap((word) => (/^--(seed|seconds|target)=/.test(word) ? word.split(/=(.*)/s, 2) : [word]));
  for (let word = words.shift(); word !== undefined; word = words.shift()) {
    const name = word.slice(2);
    if (!word.startsWith('--') || !(name === 'seed' || name === 'seconds' || name === 'target')) {
      rest.push(word);
      continue;
    }
    const value = words.shift();
    if (value === undefined) return `${word} requires a value`;
    given[name].push(value);
  }
  const seconds = Number(given.seconds.at(-1) ?? secondsDefault);
  if (!(seconds > 0)) return `--seconds must be a positive number, not "${given.seconds.at(-1)}"`;
  const seed = given.seed.at(-1);
  return {
    seed,
    seconds,
    targets: given.target,
    resumes: args.includes('--resume'),
    usesTestBuild: args.includes(testBuild),
    rest,
  };
}
