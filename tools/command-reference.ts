// The reference of all commands. Unlike `--help`, it describes an option that many commands share only once.

import { isDeepStrictEqual } from 'node:util';
import { clientOptions } from '#ts/cli/client/bootstrap';
import type { Command } from '#ts/cli/command';
import { argumentLines, synopsis } from '#ts/cli/help';
import type { OptionSpec, OptionTable } from '#ts/cli/options';
import { describeSettings } from '#ts/model/config/broker-config';
import { findCommands } from './command-registry.ts';

type Option = readonly [name: string, spec: OptionSpec];

/** An option that this many commands have is described at the top of the page. */
const commonUsesMin = 6;

export async function commandReference(): Promise<string> {
  const commands = await Promise.all(
    findCommands().map(async ({ commandName, file, exported }) => {
      const command: Command = (await import(`#ts/cli/commands/${file}`))[exported];
      return { commandName, ...command, ...withoutGroups(command.options) };
    }),
  );
  const common = commonOptions(commands.flatMap(({ rest }) => rest));
  const isCommon = ([name, spec]: Option) => isDeepStrictEqual(common[name], spec);
  const sections = commands.map(({ commandName, summary, example, positionals, labels, rest }) => {
    const shared = [...labels, ...rest.filter(isCommon).map(([name]) => `--${name}`)];
    const rows = [...argumentLines(positionals, Object.fromEntries(rest.filter((option) => !isCommon(option))))];
    if (shared.length > 0) rows.push(`  Shared: ${shared.join(', ')}`);
    const lines = [summary, ...(rows.length === 0 ? [] : ['', ...rows]), '', `Example: ${example}`];
    return `## ${synopsis(commandName, positionals)}\n\n${fenced(lines)}`;
  });
  return [
    'Every command takes `-h` or `--help`. The options that a command lists as "Shared" are described here:\n',
    fenced(argumentLines([], common)),
    '`SETTINGS` stands for the [broker settings](broker-configs.md), and `CONNECTION` for these options:\n',
    fenced(argumentLines([], clientOptions)),
    ...sections,
  ].join('\n');
}

/** Replaces each complete group of options with its label. An option that has its own description or short name stays. */
function withoutGroups(options: OptionTable): { labels: readonly string[]; rest: readonly Option[] } {
  const connection = Object.entries(clientOptions).flatMap(([name, spec]) => (options[name] === spec ? [name] : []));
  const settings = describeSettings().map(({ option }) => option.slice(2));
  const groups = [
    { label: 'CONNECTION', needed: Object.keys(clientOptions), omitted: connection },
    { label: 'SETTINGS', needed: settings, omitted: settings.filter((name) => options[name]?.short === undefined) },
  ].filter(({ needed }) => needed.every((name) => name in options));
  return {
    labels: groups.map(({ label }) => label),
    rest: Object.entries(options).filter(([name]) => !groups.some(({ omitted }) => omitted.includes(name))),
  };
}

/** If a name has several meanings, the most frequent one is the common one. */
function commonOptions(all: readonly Option[]): OptionTable {
  const uses = ([name, spec]: Option) => all.filter((other) => other[0] === name && isDeepStrictEqual(other[1], spec)).length;
  const frequent = all.map((option) => ({ option, count: uses(option) })).filter(({ count }) => count >= commonUsesMin);
  return Object.fromEntries(frequent.sort((a, b) => a.count - b.count).map(({ option }) => option));
}

function fenced(lines: readonly string[]): string {
  return `\`\`\`\n${lines.join('\n')}\n\`\`\`\n`;
}
