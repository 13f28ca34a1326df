import { type CampaignArguments, parseCampaignArguments } from './stages/campaign-arguments.ts';
import { type Campaign, campaigns, type Target } from './stages/campaigns.ts';
import { Results, resultsFolderOf } from './stages/results.ts';
import { spawnStage } from './stages/spawn-stage.ts';
import { add, bySeeds, emptyTally, totalLine } from './stages/tally.ts';

// Runs `npm run sim|fuzz -- --seed S --seconds N --target T`. Streams each target's output, then prints the summed totals as
// the last line.

// A target stops by itself when its time is up. This extra time, which also covers compiling on the first run, is for
// killing one that hangs.
const marginSeconds = 600;

async function main([name = '', ...args]: readonly string[]): Promise<number> {
  const campaign = campaigns.find((row) => row.name === name);
  if (campaign === undefined)
    return usageError(`unknown campaign "${name}"; expected one of ${campaigns.map((row) => row.name).join(', ')}`);
  const parsed = parseCampaignArguments(args);
  if (typeof parsed === 'string') return usageError(parsed);
  return runTargets(campaign, ...chooseTargets(campaign.targets, parsed));
}

// A target may be a program with its own sub-targets, so names that match no target are passed through to the programs.
function chooseTargets(all: readonly Target[], options: CampaignArguments): [readonly Target[], CampaignArguments] {
  const named = all.filter(({ name }) => options.targets.includes(name));
  const inner = options.targets.filter((name) => !named.some((target) => target.name === name));
  const rest = [...inner.flatMap((name) => ['--target', name]), ...options.rest];
  return [named.length === 0 ? all.filter(({ isOptIn }) => !isOptIn) : named, { ...options, rest }];
}

async function runTargets(campaign: Campaign, targets: readonly Target[], options: CampaignArguments): Promise<number> {
  const results = new Results(resultsFolderOf(campaign.name), options.resumes, options.seed);
  const seconds = Math.max(1, Math.floor(options.seconds / targets.length));
  const summary: string[] = [];
  let total = emptyTally;
  for (const { name, command: commandOf } of targets) {
    const command = [
      ...commandOf(options.usesTestBuild),
      '--seed',
      results.seed,
      '--seconds',
      String(seconds),
      ...options.rest,
    ] as const;
    let result = results.passed(name);
    if (result === undefined) {
      console.log(`${campaign.name} ${name}, seed ${results.seed}`);
      const ended = await spawnStage(command, { name, secondsMax: seconds + marginSeconds, shows: 'output' });
      result = { tally: bySeeds(ended) };
      results.record(name, result);
    }
    summary.push(`${name}: ${totalLine(result.tally, 'run')}`);
    total = add(total, result.tally);
  }
  console.log(['', ...summary, totalLine(total, 'run')].join('\n'));
  return total.failed === 0 ? 0 : 1;
}

function usageError(text: string): number {
  console.error(text);
  return 2;
}

process.exitCode = await main(process.argv.slice(2));
