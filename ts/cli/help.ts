// Builds the text of `--help` from the commands' definitions: the list of commands, and each command's arguments and options.

import type { Command, HelpSection, Positional } from './command.js';
import type { OptionSpec, OptionTable } from './options.js';
import { registry } from './registry.js';

const lineWidth = 120;
/** A longer option gets its description on the next line. */
const nameWidthMax = 36;

type Row = readonly [name: string, description: string];

export function generalHelp(): Promise<string> {
  return commandList('COMMAND', '', [['-V, --version', 'Print the version']]);
}

/** Help for the subcommands of a group, such as `topic`. */
export function groupHelp(group: string): Promise<string> {
  return commandList(`${group} COMMAND`, `${group} `, []);
}

async function commandList(usage: string, prefix: string, others: readonly Row[]): Promise<string> {
  const matching = registry.filter(({ commandName }) => commandName.startsWith(prefix));
  const rows = await Promise.all(matching.map(async ({ commandName, load }) => [commandName, (await load()).summary] as const));
  return lines([
    `Usage: millrace ${usage} [OPTIONS]`,
    '',
    ...columns([...rows, ...others]),
    '',
    `Run "millrace ${usage} --help" for details about a command.`,
  ]);
}

/** A command's help. `isFull` includes the advanced options. */
export function commandHelp(commandName: string, command: Command, isFull: boolean): string {
  return lines([
    `Usage: ${synopsis(commandName, command.positionals)} [OPTIONS]`,
    '',
    command.summary,
    '',
    ...(command.sections.length === 0 ? flatOptions(command) : groupedOptions(command, isFull)),
    '',
    `Example: ${command.example}`,
  ]);
}

/** A command's name with its positional arguments. */
export function synopsis(commandName: string, positionals: readonly Positional[]): string {
  const names = positionals.map(
    ({ name, isOptional, isRepeated }) => `${isOptional ? `[${name}]` : name}${isRepeated ? '…' : ''}`,
  );
  return ['millrace', commandName, ...names].join(' ');
}

/** Describes arguments and options in two columns. */
export function argumentLines(positionals: readonly Positional[], options: OptionTable): readonly string[] {
  return columns([...positionals.map(({ name, help }): Row => [name, help]), ...Object.entries(options).map(optionRow)]);
}

function flatOptions({ positionals, options }: Command): readonly string[] {
  return argumentLines(positionals, { ...options, help: { kind: 'flag', short: 'h', help: 'show this help' } });
}

function groupedOptions({ options, sections }: Command, isFull: boolean): readonly string[] {
  const listed = new Set(sections.flatMap((section) => section.options));
  const other: HelpSection = {
    title: 'Other',
    options: Object.keys(options).filter((name) => !listed.has(name)),
    isAdvanced: true,
  };
  const all = [...sections, other].filter((section) => section.options.length > 0);
  const shown = all.filter(({ isAdvanced }) => isFull || !isAdvanced);
  const blocks = shown.flatMap(({ title, options: names }) => {
    const rows = names.flatMap((name) => (options[name] === undefined ? [] : [optionRow([name, options[name]])]));
    return ['', `${title}:`, ...columns(rows, nameWidthMax)];
  });
  const hidden = all.filter(({ isAdvanced }) => isAdvanced);
  if (isFull || hidden.length === 0) return blocks.slice(1);
  const count = hidden.flatMap((section) => section.options).length;
  const titles = hidden.map(({ title }) => title.replace(/^[A-Z](?=[a-z])/, (first) => first.toLowerCase())).join(', ');
  return [...blocks.slice(1), '', ...wrap(`--help-all shows ${count} more options: ${titles}.`, lineWidth)];
}

function optionRow([name, spec]: readonly [string, OptionSpec]): Row {
  const names = `${spec.short === undefined ? '    ' : `-${spec.short}, `}--${name}`;
  if (spec.kind === 'flag') return [names, describe(spec)];
  return [`${names} ${spec.kind === 'choice' ? spec.choices.join('/') : spec.value}`, describe(spec)];
}

function describe(spec: OptionSpec): string {
  if (spec.kind === 'list') return `${spec.help} (repeatable)`;
  if (spec.kind === 'flag' || spec.default === undefined) return spec.help;
  return `${spec.help} (default: ${spec.default})`;
}

function columns(rows: readonly Row[], width = widthOf(rows)): readonly string[] {
  const indent = ' '.repeat(width + 4);
  return rows.flatMap(([name, description]) => {
    const [first, ...rest] = wrap(description, lineWidth - indent.length);
    const head = name.length <= width ? [`  ${name.padEnd(width)}  ${first}`] : [`  ${name}`, indent + first];
    return [...head, ...rest.map((line) => indent + line)];
  });
}

function widthOf(rows: readonly Row[]): number {
  return Math.max(0, ...rows.map(([name]) => name.length).filter((length) => length <= nameWidthMax));
}

/** Breaks text at spaces into lines of at most `width` characters. */
function wrap(text: string, width: number): readonly string[] {
  return text.match(new RegExp(`\\S.{0,${width - 1}}(?= |$)|\\S+`, 'g')) ?? [''];
}

function lines(texts: readonly string[]): string {
  return `${texts.join('\n')}\n`;
}
