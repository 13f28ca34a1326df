import { type CampaignArguments, parseCampaignArguments } from './stages/campaign-arguments.js';
import { type Campaign, campaigns, type Target } from './stages/campaigns.js';
import { spawnStage } from './stages/spawn-stage.js';
import { lastPair } from './stages/tally.js';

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
  const [goodWord, badWord] = campaign.words;
  const line = new RegExp(`^(\\d+) ${goodWord}, (\\d+) ${badWord}$`, 'gm');
  const sum = { good: 0, bad: 0 };
  for (const target of targets) {
    console.log(`${campaign.name} ${target.name}, seed ${options.seed}`);
    const { good, bad } = await runTarget(target, options, options.seconds / targets.length, line);
    sum.good += good;
    sum.bad += bad;
  }
  console.log(`${sum.good} ${goodWord}, ${sum.bad} ${badWord}`);
  return sum.bad === 0 && sum.good > 0 ? 0 : 1;
}

async function runTarget(target: Target, { seed, usesTestBuild, rest }: CampaignArguments, share: number, line: RegExp) {
  const seconds = Math.max(1, Math.floor(share));
  const watch = { name: target.name, secondsMax: seconds + marginSeconds, isLive: true };
  const command = target.command(usesTestBuild);
  const ended = await spawnStage([...command, '--seed', seed, '--seconds', String(seconds), ...rest], watch);
  const { good, bad } = lastPair(ended.output, line);
  return { good, bad: ended.exitCode === 0 ? bad : Math.max(bad, 1) };
}

function usageError(text: string): number {
  console.error(text);
  return 2;
}

process.exitCode = await main(process.argv.slice(2));
