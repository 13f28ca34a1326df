// The CLI's argument parser. A command declares its options in an `OptionTable`. That one table gives the parsing, the types of
// the parsed values, the help (help.ts) and the shell completion (completion.ts).

import { suggestion } from '@millrace/common/nearest';
import { parseCount, parseSize } from '@millrace/common/quantities';
import { UsageError } from './usage-error.js';

interface WithHelp {
  readonly help: string;
  /** A one-letter name, such as `n` for `-n 10`. */
  readonly short?: string;
}

interface WithValue<T> extends WithHelp {
  /** Placeholder for the value in the help, such as DIR, N or SIZE. */
  readonly value: string;
  readonly default?: T;
}

export type OptionSpec =
  /** With `isSetting`, an absent flag is undefined instead of false, so that other configuration sources apply. */
  | (WithHelp & { readonly kind: 'flag'; readonly isSetting?: true })
  | (WithValue<string> & { readonly kind: 'text' })
  /** May be given more than once. */
  | (WithHelp & { readonly kind: 'list'; readonly value: string })
  | (WithValue<number> & { readonly kind: 'count'; readonly min?: number; readonly max?: number })
  /** A size in bytes, with an optional KiB, MiB, GiB or TiB suffix. */
  | (WithValue<number> & { readonly kind: 'size'; readonly min?: number; readonly max?: number })
  | (WithHelp & { readonly kind: 'choice'; readonly choices: readonly string[]; readonly default?: string });

/** Option specs by name, without the leading dashes. */
export type OptionTable = Readonly<Record<string, OptionSpec>>;

type ValueOf<S extends OptionSpec> = S extends { kind: 'flag' }
  ? S extends { isSetting: true }
    ? boolean | undefined
    : boolean
  : S extends { kind: 'list' }
    ? readonly string[]
    : Present<S, S extends { kind: 'count' | 'size' } ? number : S extends { choices: readonly (infer C)[] } ? C : string>;

type Present<S, V> = S extends { default: string | number } ? V : V | undefined;

export type OptionValues<T extends OptionTable> = { readonly [K in keyof T]: ValueOf<T[K]> };

export interface ParsedArguments<T extends OptionTable> {
  readonly options: OptionValues<T>;
  readonly positionals: readonly string[];
}

type Values = Record<string, string | number | boolean | string[] | undefined>;

/**
 * Parses a command line. Options may appear anywhere, as `--name value`, `--name=value`, `-n value`, `-nvalue`, `--flag`
 * or `--flag=false`. Everything after `--` is positional.
 */
export function parseArguments<const T extends OptionTable>(table: T, args: readonly string[]): ParsedArguments<T> {
  const values = defaultsOf(table);
  const positionals: string[] = [];
  const rest = [...args];
  for (let arg = rest.shift(); arg !== undefined; arg = rest.shift()) {
    if (arg === '--') {
      positionals.push(...rest.splice(0));
    } else if (arg.startsWith('--')) {
      parseOption(table, arg, rest, values);
    } else if (arg.startsWith('-') && arg !== '-') {
      parseOption(table, longForm(table, arg), rest, values);
    } else {
      positionals.push(arg);
    }
  }
  // The loop filled `values` from the table that defines T, but the compiler cannot prove that.
  return { options: values as OptionValues<T>, positionals };
}

/** Rewrites a short option, with any attached value, as the long option. */
function longForm(table: OptionTable, arg: string): string {
  const [name, spec] = Object.entries(table).find(([, { short }]) => short === arg[1]) ?? [];
  const attached = arg.slice(2).replace(/^=/, '');
  // `-partition 3` is a long option with a dash missing, not `-p artition`.
  const isMistyped = Object.hasOwn(table, arg.slice(1)) || (spec?.kind === 'flag' && attached !== '');
  if (name === undefined || isMistyped) throw unknownOption(arg, table);
  return attached === '' ? `--${name}` : `--${name}=${attached}`;
}

function defaultsOf(table: OptionTable): Values {
  const values: Values = {};
  for (const [name, spec] of Object.entries(table)) {
    if (spec.kind === 'flag') values[name] = spec.isSetting === true ? undefined : false;
    else if (spec.kind === 'list') values[name] = [];
    else values[name] = spec.default;
  }
  return values;
}

function parseOption(table: OptionTable, arg: string, rest: string[], values: Values): void {
  const equals = arg.indexOf('=');
  const name = arg.slice(2, equals < 0 ? undefined : equals);
  const spec = Object.hasOwn(table, name) ? table[name] : undefined;
  if (spec === undefined) throw unknownOption(`--${name}`, table);
  if (spec.kind === 'flag') {
    values[name] = equals < 0 || parseFlag(name, arg.slice(equals + 1));
    return;
  }
  const text = equals < 0 ? nextValue(name, rest) : arg.slice(equals + 1);
  if (spec.kind === 'list') values[name] = [...((values[name] as string[] | undefined) ?? []), text];
  else values[name] = parseValue(name, spec, text);
}

function parseFlag(name: string, text: string): boolean {
  if (text !== 'true' && text !== 'false') throw new UsageError(`--${name} must be true or false, not "${text}"`);
  return text === 'true';
}

/**
 * Takes an option's value from the next argument, unless that looks like an option. Otherwise a forgotten value would
 * silently swallow the next option.
 */
function nextValue(name: string, rest: string[]): string {
  const [text] = rest;
  if (text !== undefined && !/^--[a-z]/.test(text)) return rest.shift() ?? '';
  const asValue = text === undefined ? '' : ` (to pass ${text} as the value, write --${name}=${text})`;
  throw new UsageError(`--${name} requires a value${asValue}`);
}

function parseValue(name: string, spec: Exclude<OptionSpec, { kind: 'flag' | 'list' }>, text: string): string | number {
  switch (spec.kind) {
    case 'text':
      return text;
    case 'choice':
      if (spec.choices.includes(text)) return text;
      throw new UsageError(`--${name} must be one of ${spec.choices.join(', ')}, not "${text}"${suggestion(text, spec.choices)}`);
    case 'count':
      return checkRange(name, spec, text, parseCount(text) ?? throwInvalid(name, 'a number', text));
    case 'size':
      return checkRange(name, spec, text, parseSize(text) ?? throwInvalid(name, 'a size such as 64MiB', text));
  }
}

function throwInvalid(name: string, expected: string, text: string): never {
  throw new UsageError(`--${name} must be ${expected}, not "${text}"`);
}

function checkRange(name: string, spec: { min?: number; max?: number }, text: string, value: number): number {
  const { min = 0, max = Number.MAX_SAFE_INTEGER } = spec;
  if (value < min || value > max) throw new UsageError(`--${name} must be between ${min} and ${max}, not ${text}`);
  return value;
}

/** Options of Kafka's command-line tools, and their counterparts here. */
const kafkaOptions: ReadonlyMap<string, string> = new Map([
  ['bootstrap-server', 'bootstrap'],
  ['from-beginning', 'from beginning'],
  ['offset', 'from'],
  ['max-messages', 'max'],
  ['timeout-ms', 'idle-exit SECONDS'],
  ['add-config', 'config'],
]);

function unknownOption(typed: string, table: OptionTable): UsageError {
  const bare = typed.replace(/^-+/, '');
  const counterpart = kafkaOptions.get(bare) ?? '';
  const hasCounterpart = Object.hasOwn(table, counterpart.replace(/ .*/, ''));
  const hint = hasCounterpart ? `; did you mean --${counterpart}?` : suggestion(bare, Object.keys(table), '--');
  return new UsageError(`unknown option ${typed}${hint}`);
}
