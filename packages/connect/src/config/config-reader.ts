// Reads the strings of one connector's configuration against the settings that its plugins declare (api/config.ts).
// `ConnectorConfigParser` calls `read` once for each section, such as the connector, a converter or a transform, and then
// `rejectUndeclared` for the settings that are left over. The REST API builds its validation response from the same reader.

import type { ConfigOf, Field, FieldError, Fields, RawConfig } from '../api/config.js';
import { messageOf } from '../errors.js';
import { hiddenText, type Secrets, shownValue } from './secrets.js';
import { adviceFor } from './unsupported-settings.js';

export interface DeclaredSetting {
  readonly field: Field<unknown>;
  /** The heading under which a form shows the setting. */
  readonly group: string;
}

/** How many errors get a suggestion of a similar setting name. Finding one is slow. */
const advisedErrorCountMax = 10;

/** Parses a configuration section by section, and collects every error instead of stopping at the first. */
export class ConfigReader {
  readonly declared = new Map<string, DeclaredSetting>();
  readonly secrets: Secrets;
  readonly #given: ReadonlyMap<string, string>;
  readonly #defaults = new Map<string, string>();
  readonly #errors = new Map<string, string>();
  readonly #ignoredPrefixes: string[] = [];

  constructor(config: RawConfig, secrets: Secrets) {
    this.#given = new Map(Object.entries(config));
    this.secrets = secrets;
  }

  get errors(): readonly FieldError[] {
    return [...this.#errors].map(([name, message]) => ({ name, message: this.secrets.redact(message) }));
  }

  hasErrorUnder(prefix: string): boolean {
    return [...this.#errors.keys()].some((name) => name.startsWith(prefix));
  }

  /** The given settings with their secrets hidden. Unknown settings are hidden too, because one may be a misspelled password. */
  get shown(): RawConfig {
    const isSecret = (name: string) => (this.declared.get(name)?.field.type ?? 'PASSWORD') === 'PASSWORD';
    return Object.fromEntries([...this.#given].map(([name, text]) => [name, shownValue(text, isSecret(name))]));
  }

  addDefaults(defaults: RawConfig = {}): void {
    for (const [name, text] of Object.entries(defaults)) this.#defaults.set(name, text);
  }

  /**
   * Parses the declared settings. An invalid one has its default in the result, or is undefined despite its type, so check
   * `errors` before using the result.
   */
  async read<Declared extends Fields>(fields: Declared, group: string, prefix = ''): Promise<ConfigOf<Declared>> {
    const values: Record<string, unknown> = {};
    for (const [key, field] of Object.entries(fields)) {
      const name = prefix + key;
      this.declared.set(name, { field, group });
      try {
        values[key] = await this.#parse(name, field);
      } catch (error) {
        values[key] = field.default;
        this.reject(name, messageOf(error));
      }
    }
    return values as ConfigOf<Declared>;
  }

  /** Rejects a setting that is declared but left at its default. */
  requireExplicit(name: string, message: string): void {
    if (this.declared.has(name) && !this.#given.has(name)) this.reject(name, message);
  }

  /** Records an error for a setting, unless it already has one. */
  reject(name: string, message: string): void {
    if (!this.#errors.has(name)) this.#errors.set(name, message);
  }

  /** Keeps `rejectUndeclared` from reporting settings that start with `prefix`. */
  ignore(prefix: string): void {
    this.#ignoredPrefixes.push(prefix);
  }

  rejectUndeclared(): void {
    for (const name of this.#given.keys()) {
      if (this.declared.has(name) || this.#ignoredPrefixes.some((prefix) => name.startsWith(prefix))) continue;
      const advice = this.#errors.size < advisedErrorCountMax ? adviceFor(name, [...this.declared.keys()]) : '';
      this.reject(name, `is not a setting of this connector${advice}`);
    }
  }

  async #parse(name: string, field: Field<unknown>): Promise<unknown> {
    const text = this.#given.get(name) ?? this.#defaults.get(name);
    if (field.isRequired && !text) throw new Error('is required');
    if (text === undefined) return field.default;
    if (text === hiddenText) throw new Error('is a placeholder from a response; give the secret or a reference to it');
    return field.parse(await this.secrets.resolve(text, field.type === 'PASSWORD'));
  }
}
