/** The values that each key of a compacted topic may have. `null` is a deleted key. */
export class TableModel {
  readonly #allowed = new Map<string, readonly (string | null)[]>();

  /** Call this in the order of sending. A write that was not acknowledged may or may not have replaced the value. */
  write(key: string, value: string | null, isAcknowledged: boolean): void {
    this.#allowed.set(key, isAcknowledged ? [value] : [...this.#allowedFor(key), value]);
  }

  differencesFrom(table: ReadonlyMap<string, string>): readonly string[] {
    return [...new Set([...this.#allowed.keys(), ...table.keys()])].flatMap((key) => {
      const [value, allowed] = [table.get(key) ?? null, this.#allowedFor(key)];
      return allowed.includes(value) ? [] : [`key ${key} is ${value}, expected ${allowed.map(String).join(' or ')}`];
    });
  }

  #allowedFor(key: string): readonly (string | null)[] {
    return this.#allowed.get(key) ?? [null];
  }
}
