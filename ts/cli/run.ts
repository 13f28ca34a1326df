import { suggestion } from '@millrace/common/nearest';
import { version } from '../broker/version.js';
import type { ExitReason } from '../model/exit-codes.js';
import { type Command, failWith, type Terminal } from './command.js';
import { commandHelp, generalHelp, groupHelp } from './help.js';
import type { OptionTable } from './options.js';
import { registry } from './registry.js';
import { UsageError } from './usage-error.js';

/** Runs the `millrace` command with the given arguments. Invalid user input is reported as a usage error and never thrown. */
export async function runCommandLine(args: readonly string[], terminal: Terminal): Promise<ExitReason> {
  try {
    return await dispatch(args, terminal);
  } catch (error) {
    if (!(error instanceof UsageError)) throw error;
    return failWith(terminal, error.message, 'wrongUsage');
  }
}

async function dispatch(args: readonly string[], terminal: Terminal): Promise<ExitReason> {
  const print = (text: string): ExitReason => {
    terminal.out(text);
    return 'done';
  };
  const [first] = args;
  if (first === undefined) {
    terminal.error(await generalHelp());
    return 'wrongUsage';
  }
  if (isHelpRequested([first])) return print(await generalHelp());
  if (first === '--version' || first === '-V') return print(`millrace ${version}\n`);
  if (isGroup(first) && isHelpRequested(args.slice(1, 2))) return print(await groupHelp(first));
  const { commandName, command, rest } = await find(args);
  if (isHelpRequested(rest, command.options)) return print(commandHelp(commandName, command, rest.includes('--help-all')));
  return command.bind(rest)(terminal, registry);
}

/** Whether `word` is a command group: the first word of some commands, but not a command itself. */
function isGroup(word: string): boolean {
  return (
    registry.some(({ commandName }) => commandName.startsWith(`${word} `)) &&
    registry.every(({ commandName }) => commandName !== word)
  );
}

function isHelpRequested(args: readonly string[], options: OptionTable = {}): boolean {
  const end = args.indexOf('--');
  const words = end < 0 ? args : args.slice(0, end);
  return words.some(
    (word, index) => word === '--help' || word === '--help-all' || (word === '-h' && !takesValue(words[index - 1], options)),
  );
}

function takesValue(word = '', options: OptionTable): boolean {
  return Object.entries(options).some(
    ([name, { kind, short }]) => kind !== 'flag' && (word === `--${name}` || word === `-${short}`),
  );
}

async function find(args: readonly string[]): Promise<{ commandName: string; command: Command; rest: readonly string[] }> {
  // Commands are matched by prefix, so "load compare" must be tried before "load".
  const longestFirst = registry.toSorted((a, b) => b.commandName.length - a.commandName.length);
  for (const { commandName, load } of longestFirst) {
    const words = commandName.split(' ');
    if (words.every((word, index) => args[index] === word)) {
      return { commandName, command: await load(), rest: args.slice(words.length) };
    }
  }
  throw unknownCommand(args);
}

function unknownCommand(args: readonly string[]): UsageError {
  const [first = '', second = ''] = args;
  const commandNames = registry.map(({ commandName }) => commandName);
  const isTwoWords = second !== '' && !second.startsWith('-');
  const typed = isTwoWords && (isGroup(first) || suggestion(first, commandNames) === '') ? `${first} ${second}` : first;
  const group = commandNames.filter((commandName) => commandName.startsWith(`${first} `));
  if (isGroup(first) && !isTwoWords) return new UsageError(`${first} requires a subcommand: ${group.join(', ')}`);
  if (/^queues?$/.test(first))
    return new UsageError(`unknown command "${typed}"; a queue is a share group, so see millrace group --help`);
  return new UsageError(`unknown command "${typed}"${suggestion(typed, commandNames)} (see millrace --help)`);
}
