import type { Command } from './command.js';
import type { OptionSpec } from './options.js';
import { registry } from './registry.js';

export function generalHelp(): Promise<string> {
  return commandList('COMMAND', '', [['--version', 'Print the version']]);
}

/** Help for the subcommands of a group, such as `topic`. */
export function groupHelp(group: string): Promise<string> {
  return commandList(`${group} COMMAND`, `${group} `, []);
}

async function commandList(usage: string, prefix: string, others: readonly (readonly [string, string])[]): Promise<string> {
  const matching = registry.filter(({ commandName }) => commandName.startsWith(prefix));
  const rows = await Promise.all(
    matching.map(async ({ commandName, load }) => [commandName, (await load()).command.summary] as const),
  );
  return lines([
    `Usage: millrace ${usage} [OPTIONS]`,
    '',
    ...columns([...rows, ...others]),
    '',
    `Run "millrace ${usage} --help" for details about a command.`,
  ]);
}

export function commandHelp(commandName: string, command: Command): string {
  const names = command.positionals.map(({ name, isOptional }) => (isOptional === true ? ` [${name}]` : ` ${name}`)).join('');
  const argumentRows = command.positionals.map(({ name, help }) => [name, help] as const);
  const options = Object.entries(command.options).map(([name, spec]) => [signature(name, spec), describe(spec)] as const);
  return lines([
    `Usage: millrace ${commandName}${names} [OPTIONS]`,
    '',
    command.summary,
    '',
    ...columns([...argumentRows, ...options, ['--help', 'show this help']]),
    '',
    `Example: ${command.example}`,
  ]);
}

function signature(name: string, spec: OptionSpec): string {
  if (spec.kind === 'flag') return `--${name}`;
  return `--${name} ${spec.kind === 'choice' ? spec.choices.join('/') : spec.value}`;
}

function describe(spec: OptionSpec): string {
  if (spec.kind === 'list') return `${spec.help} (repeatable)`;
  if (spec.kind === 'flag' || spec.default === undefined) return spec.help;
  return `${spec.help} (default: ${spec.default})`;
}

function columns(rows: readonly (readonly [string, string])[]): readonly string[] {
  const width = Math.max(...rows.map(([left]) => left.length));
  return rows.map(([left, right]) => `  ${left.padEnd(width)}  ${right}`);
}

function lines(texts: readonly string[]): string {
  return `${texts.join('\n')}\n`;
}
