// Security metadata is stored as tables of text keys and values. The control plane replicates, snapshots and publishes the
// entries without reading them. Each table's owner defines their format, which must stay readable forever.

export const securityTableNames = ['acls', 'users', 'secrets', 'quotas', 'nodes', 'revocations', 'visitors'] as const;
export type SecurityTableName = (typeof securityTableNames)[number];

export type SecurityTables = Readonly<Record<SecurityTableName, ReadonlyMap<string, string>>>;

/** The new state of one entry. */
export interface SecurityChange {
  readonly table: SecurityTableName;
  readonly key: string;
  /** `undefined` if the entry is deleted. */
  readonly value: string | undefined;
}

export function emptySecurityTables(): Record<SecurityTableName, Map<string, string>> {
  return Object.fromEntries(securityTableNames.map((name) => [name, new Map()])) as ReturnType<typeof emptySecurityTables>;
}

/** Lists the changes that turn `before` into `after`. Tables that are the same object cost nothing. */
export function securityChanges(before: SecurityTables, after: SecurityTables): readonly SecurityChange[] {
  const changes: SecurityChange[] = [];
  for (const table of securityTableNames) {
    if (before[table] === after[table]) continue;
    for (const key of before[table].keys()) if (!after[table].has(key)) changes.push({ table, key, value: undefined });
    for (const [key, value] of after[table]) if (before[table].get(key) !== value) changes.push({ table, key, value });
  }
  return changes;
}

/** A data thread's copy of the tables. It is complete before the thread accepts clients. */
export interface SecurityView {
  /** The maps are updated in place. */
  readonly tables: SecurityTables;
  /** Calls back after each change, when all tables are up to date. The list is never empty. */
  onChange(callback: (changes: readonly SecurityChange[]) => void): void;
  /** The value of `super.users` that was set at run time. It replaces the one that this node was started with. */
  readonly dynamicSuperUsers: readonly string[] | undefined;
  onSuperUsersChange(callback: () => void): void;
}

export class SecurityReplica implements SecurityView {
  readonly tables = emptySecurityTables();
  readonly #callbacks: ((changes: readonly SecurityChange[]) => void)[] = [];
  readonly #superUserCallbacks: (() => void)[] = [];
  dynamicSuperUsers: readonly string[] | undefined;

  onSuperUsersChange(callback: () => void): void {
    this.#superUserCallbacks.push(callback);
  }

  setDynamicSuperUsers(names: readonly string[] | undefined): void {
    if (names?.join(';') === this.dynamicSuperUsers?.join(';')) return;
    this.dynamicSuperUsers = names;
    for (const callback of this.#superUserCallbacks) callback();
  }

  onChange(callback: (changes: readonly SecurityChange[]) => void): void {
    this.#callbacks.push(callback);
  }

  apply(changes: readonly SecurityChange[]): void {
    if (changes.length === 0) return;
    for (const { table, key, value } of changes) {
      if (value === undefined) this.tables[table].delete(key);
      else this.tables[table].set(key, value);
    }
    for (const callback of this.#callbacks) callback(changes);
  }
}
