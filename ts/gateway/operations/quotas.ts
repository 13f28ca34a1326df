import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { actions } from '@millrace/protocol/security/actions';
import {
  type DefaultQuotas,
  type QuotaChange,
  type QuotaEntry,
  quotaChangeProblem,
  quotaEntryOf,
  quotaKey,
  quotaLimits,
  quotaNames,
} from '@millrace/protocol/security/quotas';
import type { ClusterCommands } from '../../cluster/node/admin-commands.js';
import type { SecurityView } from '../../model/security/tables.js';
import type { Access } from '../authorization/access.js';

/** Manages quotas for every protocol, also with security off. Each method authorizes, validates and audits its request. */
export class Quotas {
  readonly #security: SecurityView;
  readonly #commands: Pick<ClusterCommands, 'alterQuotas'>;
  readonly #defaults: readonly QuotaEntry[];

  constructor(security: SecurityView, commands: Pick<ClusterCommands, 'alterQuotas'>, defaults?: DefaultQuotas) {
    const values = Object.entries(defaults ?? {}).filter(([, value]) => value !== undefined);
    this.#defaults =
      values.length === 0 ? [] : [{ entity: { user: null }, values: Object.fromEntries(values), isNodeDefault: true }];
    this.#security = security;
    this.#commands = commands;
  }

  /** Returns all entities that have quotas, in the same order on every node. */
  list(access: Access): Result<readonly QuotaEntry[], Failure> {
    const denial = access.check(actions.describeClusterConfigs);
    if (denial !== undefined) return failed(denial);
    return ok([...this.#security.tables.quotas].sort(([one], [other]) => (one < other ? -1 : 1)).map(quotaEntryOf));
  }

  /** Like `list`, followed by this node's defaults. */
  listWithDefaults(access: Access): Result<readonly QuotaEntry[], Failure> {
    const listed = this.list(access);
    return listed.ok ? ok([...listed.value, ...this.#defaults]) : listed;
  }

  /** Returns the error of each change, or `undefined` if it was applied. The valid ones are applied together. */
  async alter(access: Access, changes: readonly QuotaChange[], validateOnly = false): Promise<readonly (Failure | undefined)[]> {
    const rejection = access.check(actions.alterClusterConfigs) ?? (changes.length > changesMax ? tooMany : undefined);
    if (rejection !== undefined) return changes.map(() => rejection);
    const problems = problemsOf(changes);
    const valid = changes.filter((_, index) => problems[index] === undefined).map(knownFieldsOf);
    const altered = valid.length === 0 ? undefined : await this.#commands.alterQuotas(valid, validateOnly);
    const failure = altered?.ok === false ? altered.error : undefined;
    if (!validateOnly) for (const change of valid) access.recordChange('alter-quotas', change, failure?.error);
    return problems.map((message) => (message === undefined ? failure : { error: 'invalid-request', message }));
  }
}

const { changesMax } = quotaLimits;
const tooMany: Failure = {
  error: 'invalid-request',
  message: `a request may change the quotas of at most ${changesMax} entities`,
};

function problemsOf(changes: readonly QuotaChange[]): readonly (string | undefined)[] {
  const seen = new Set<string>();
  return changes.map((change) => {
    const problem = quotaChangeProblem(change);
    if (problem !== undefined) return problem;
    const key = quotaKey(change.entity);
    if (seen.has(key)) return `Ignoring duplicate entity ${key}`;
    seen.add(key);
    return undefined;
  });
}

/** As in Kafka, removing an unknown quota succeeds and does nothing. */
function knownFieldsOf({ entity, values }: QuotaChange): QuotaChange {
  const known = quotaNames.flatMap((name) => (values[name] === undefined ? [] : [[name, values[name]]]));
  return { entity: JSON.parse(quotaKey(entity)), values: Object.fromEntries(known) };
}
