// What a CLI command is. Each file in commands/ calls `defineCommand` with its options and a `run` function, and run.ts finds the
// command and runs it. A command prints only through a `Terminal`, so that tests can run it in their own process. It returns an
// `ExitReason`, which main.ts turns into the exit code.

import type { ExitReason } from '../model/exit-codes.js';
import { type OptionTable, type ParsedArguments, parseArguments } from './options.js';
import { UsageError } from './usage-error.js';

/** A command's access to stdout, stderr and signals. */
export interface Terminal {
  out(text: string): void;
  error(text: string): void;
  /**
   * Writes bytes to stdout. Under back-pressure, returns a promise to await before writing more. The caller must not modify
   * the bytes afterwards.
   */
  bytes(chunk: Uint8Array): Promise<void> | undefined;
  /** Whether stderr is a terminal, where progress can be shown. */
  readonly isStderrTty: boolean;
  /** Whether stdout is a terminal, where output and progress would overwrite each other. */
  readonly isStdoutTty: boolean;
  /** Registers a handler that runs on Ctrl-C so that the command can finish its work. Without one, Ctrl-C exits immediately. */
  onInterrupt(drain: () => void): void;
  /**
   * Registers a handler for stdout errors. If it returns true, the command continues and further output is discarded.
   * Otherwise the process exits.
   */
  onOutputLost(shouldContinue: (error: NodeJS.ErrnoException) => boolean): void;
}

/** Prints why a command ends, and returns the reason for its exit code. */
export function failWith(terminal: Terminal, message: string, reason: ExitReason = 'failed'): ExitReason {
  terminal.error(`millrace: ${message}\n`);
  return reason;
}

/** Returns a signal that Ctrl-C aborts, instead of ending the process. */
export function interruptSignal(terminal: Terminal): AbortSignal {
  const interruption = new AbortController();
  terminal.onInterrupt(() => interruption.abort());
  return interruption.signal;
}

export interface Positional {
  /** The name shown in the help, such as TOPIC or DIR. */
  readonly name: string;
  readonly help: string;
  /** The values that shells offer as completions. */
  readonly choices?: readonly string[];
  /** Optional arguments must follow all required ones. */
  readonly isOptional?: true;
  /** The last argument may be given any number of times. */
  readonly isRepeated?: true;
}

/** A heading in a command's help, and the options under it. */
export interface HelpSection {
  readonly title: string;
  readonly options: readonly string[];
  /** Shown by `--help-all` only. */
  readonly isAdvanced?: true;
}

interface Definition<T extends OptionTable> {
  /** One-line description for the command list. */
  readonly summary: string;
  /** A complete, valid command line. A test parses it. */
  readonly example: string;
  readonly positionals?: readonly Positional[];
  readonly options: T;
  /** For a command with many options. Options in no section are shown by `--help-all` only. */
  readonly sections?: readonly HelpSection[];
  /** `commands` is the registry, which a command cannot import without a cycle. */
  run(invocation: Invocation<T>, terminal: Terminal, commands: readonly CommandEntry[]): Promise<ExitReason> | ExitReason;
}

export type Invocation<T extends OptionTable> = ParsedArguments<T>;

export interface Command {
  readonly summary: string;
  readonly example: string;
  readonly positionals: readonly Positional[];
  readonly options: OptionTable;
  readonly sections: readonly HelpSection[];
  /** Parses the arguments and returns a function that runs the command. Throws `UsageError` if they are invalid. */
  bind(args: readonly string[]): (terminal: Terminal, commands?: readonly CommandEntry[]) => Promise<ExitReason>;
}

export interface CommandEntry {
  /** The command name, one or two words such as "doctor" or "log verify". */
  readonly commandName: string;
  /** Commands are loaded on demand, so that unused ones do not slow down a node's cold start. */
  load(): Promise<Command>;
}

export function defineCommand<const T extends OptionTable>(definition: Definition<T>): Command {
  const { summary, example, options, positionals = [], sections = [] } = definition;
  return {
    summary,
    example,
    options,
    positionals,
    sections,
    bind(args) {
      const invocation = parseArguments<T>(options, args);
      checkPositionals(positionals, invocation.positionals);
      const { json, tsv }: Readonly<Record<string, unknown>> = invocation.options;
      if (json && tsv) throw new UsageError('--json and --tsv cannot be used together');
      return async (terminal, commands = []) => definition.run(invocation, terminal, commands);
    },
  };
}

function checkPositionals(expected: readonly Positional[], given: readonly string[]): void {
  const missing = expected[given.length];
  if (missing !== undefined && missing.isOptional !== true)
    throw new UsageError(`missing argument ${missing.name}: ${missing.help}`);
  const extra = given[expected.length];
  if (extra !== undefined && !expected.at(-1)?.isRepeated) throw new UsageError(`unexpected argument "${extra}"`);
}
