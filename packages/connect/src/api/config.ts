// How a connector, converter or transform declares its settings. The worker parses and validates them before any task starts.

/** Settings as the REST API carries them: every value is a string. */
export type RawConfig = Readonly<Record<string, string>>;

/** Kafka Connect's names for the types of settings. A PASSWORD is never shown. */
export type FieldType = 'STRING' | 'PASSWORD' | 'LONG' | 'BOOLEAN' | 'LIST';

export interface Field<Value> {
  readonly type: FieldType;
  readonly description: string;
  readonly isRequired: boolean;
  readonly default: Value | undefined;
  readonly choices: readonly string[];
  /** Throws an error whose message completes a sentence about the value, such as "must be a whole number". */
  parse(text: string): Value;
}

export type Fields = Readonly<Record<string, Field<unknown>>>;

/** The parsed settings, by name. */
export type ConfigOf<Declared extends Fields> = { readonly [Name in keyof Declared]: ReturnType<Declared[Name]['parse']> };

/** What is wrong with a configuration: one message for each setting that has a problem. */
export type ConfigProblems<Declared extends Fields = Fields> = { [Name in keyof Declared]?: string };

export interface FieldError {
  readonly name: string;
  readonly message: string;
}

export interface FieldOptions<Value> {
  /** A setting without a default is required, unless it is wrapped in `field.optional`. */
  readonly default?: Value;
  /** Returns what is wrong with the value, such as "must start with /", or undefined if it is valid. */
  readonly check?: (value: Value) => string | undefined;
}

function declare<Value>(
  type: FieldType,
  description: string,
  options: FieldOptions<Value>,
  read: (text: string) => Value,
): Field<Value> {
  const parse = (text: string): Value => {
    const value = read(text);
    const problem = options.check?.(value);
    if (problem !== undefined) throw new Error(problem);
    return value;
  };
  return { type, description, isRequired: options.default === undefined, default: options.default, choices: [], parse };
}

function readInteger(text: string, min = Number.MIN_SAFE_INTEGER, max = Number.MAX_SAFE_INTEGER): number {
  if (!/^-?\d+$/.test(text.trim())) throw new Error('must be a whole number');
  const value = Number(text);
  if (value < min) throw new Error(`must be at least ${min}`);
  if (value > max) throw new Error(`must be at most ${max}`);
  return value;
}

function readChoice<Choice extends string>(text: string, choices: readonly Choice[]): Choice {
  const choice = choices.find((candidate) => candidate.toLowerCase() === text.trim().toLowerCase());
  if (choice === undefined) throw new Error(`must be one of ${choices.join(', ')}`);
  return choice;
}

function readList(text: string): readonly string[] {
  return text
    .split(',')
    .map((item) => item.trim())
    .filter((item) => item !== '');
}

export const field = {
  string(description: string, options: FieldOptions<string> = {}): Field<string> {
    return declare('STRING', description, options, (text) => text);
  },

  /** A string that the worker removes from responses, logs and error traces. */
  secret(description: string, options: FieldOptions<string> = {}): Field<string> {
    return declare('PASSWORD', description, options, (text) => text);
  },

  integer(
    description: string,
    options: FieldOptions<number> & { readonly min?: number; readonly max?: number } = {},
  ): Field<number> {
    return declare('LONG', description, options, (text) => readInteger(text, options.min, options.max));
  },

  boolean(description: string, options: FieldOptions<boolean> = {}): Field<boolean> {
    return declare('BOOLEAN', description, options, (text) => readChoice(text, ['true', 'false']) === 'true');
  },

  /** Strings separated by commas. */
  list(description: string, options: FieldOptions<readonly string[]> = {}): Field<readonly string[]> {
    return declare('LIST', description, options, readList);
  },

  choice<const Choice extends string>(
    description: string,
    choices: readonly Choice[],
    options: FieldOptions<NoInfer<Choice>> = {},
  ): Field<Choice> {
    return { ...declare<Choice>('STRING', description, options, (text) => readChoice(text, choices)), choices };
  },

  /** Makes a setting without a default optional. Its value is undefined when it is left out. */
  optional<Value>(declared: Field<Value>): Field<Value | undefined> {
    return { ...declared, isRequired: false };
  },
};
