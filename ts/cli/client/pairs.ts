import { settingValue } from '@millrace/common/quantities';
import { UsageError } from '../usage-error.js';

/** The `--config` option, without its help. */
export const configOption = { kind: 'list', short: 'c', value: 'k=v' } as const;

/** Parses a `name=value` option. The value may be empty or contain `=`. */
export function parsePair(option: string, text: string): readonly [string, string] {
  const equals = text.indexOf('=');
  if (equals <= 0) throw new UsageError(`--${option} must be name=value, not "${text}"`);
  return [text.slice(0, equals), text.slice(equals + 1)];
}

/** Parses a list of `name=value` options, rejecting duplicate names. */
export function parseRecord(option: string, texts: readonly string[]): Readonly<Record<string, string>> {
  const pairs = new Map<string, string>();
  for (const text of texts) {
    const [name, value] = parsePair(option, text);
    if (pairs.has(name)) throw new UsageError(`--${option} sets ${name} more than once`);
    pairs.set(name, value);
  }
  return Object.fromEntries(pairs);
}

/** Combines `--config k=v` and `--delete-config k`. A deleted config has the value null. */
export function parseConfigChanges(
  texts: readonly string[],
  deleted: readonly string[],
): Readonly<Record<string, string | null>> {
  const set = parseRecord('config', texts);
  const conflict = deleted.find((key) => Object.hasOwn(set, key));
  if (conflict !== undefined) throw new UsageError(`${conflict} cannot be both set and deleted`);
  return { ...set, ...Object.fromEntries(deleted.map((key) => [key, null])) };
}

/** Converts the durations and sizes in `name=value` options, such as `retention.ms=3d`, to the numbers that the configs take. */
export function withPlainUnits(texts: readonly string[]): readonly string[] {
  return texts.map((text) => parsePair('config', text)).map(([name, value]) => `${name}=${settingValue(name, value)}`);
}
