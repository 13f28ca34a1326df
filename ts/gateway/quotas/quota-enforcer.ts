// Works out which quotas apply to a client, and returns the token buckets and the connection counter that enforce them. The
// protocols do the charging and the throttling. The state is in tables that all threads of the node share, under names that are
// derived from the quota, so clients with the same quota use the same bucket on any thread.
//
// A quota that an administrator has set, as in Kafka, replaces the node's default. A *visitor*, the holder of a limited token
// such as a web page, also has the limits in its token. The token's *issuer* is the user that made it, and its *subject* names
// the end user, if it has one.

import type { Clock } from '@millrace/common/clock';
import { networkOf } from '@millrace/protocol/security/host';
import { anonymousName, type Principal, visitorPrefix } from '@millrace/protocol/security/principal';
import {
  type AppliedQuota,
  type AppliedQuotas,
  type DefaultQuotas,
  type QuotaName,
  quotasOfAddress,
  quotasOfClient,
} from '@millrace/protocol/security/quotas';
import { defaultVisitorLimits, recordBurstMs } from '@millrace/protocol/security/visitor';
import type { SecurityView } from '../../model/security/tables.js';
import { createSharedTable, SharedTable, type SharedTableMemory } from '../../rpc/ring/shared-table.js';
import { ClientMeter, type QuotaCounts, rateQuotas, type VisitorBuckets } from './client-meter.js';
import { TokenBucket } from './token-bucket.js';

export interface QuotaSettings {
  readonly windowMs: number;
  readonly windowsCount: number;
  readonly defaults?: DefaultQuotas;
  /** Set if security is on. Visitors always have quotas. */
  readonly hasVisitors?: boolean;
  /** The super users that the node was started with. `defaults` do not apply to super users. */
  readonly superUsers?: readonly string[] | undefined;
  /** The usage of all threads. If absent, this thread counts alone. */
  readonly memory?: { readonly buckets: SharedTableMemory; readonly connections: SharedTableMemory };
}

export interface QuotaEnforcerPorts {
  readonly security: SecurityView;
  readonly clock: Pick<Clock, 'monotonicMs'>;
  readonly count: QuotaCounts;
}

/** The quotas that apply to one client. */
export interface ClientLimits {
  /** Two clients with the same signature have the same limits and share their usage. */
  readonly signature: string;
  /** `undefined` if no rate is limited. */
  readonly meter: ClientMeter | undefined;
  readonly connections: ConnectionCount | undefined;
  /**
   * Set if TypeScript must handle all of the client's requests, because it has a `request_percentage` that is not the node's
   * default. Native code, which normally serves most of them, does not measure their time.
   */
  readonly needsSlowPath?: boolean;
}

export interface ConnectionCount {
  /** Counts a connection, unless that would exceed `max_connections`. One that is already open is always counted. */
  enter(isOpen: boolean): boolean;
  leave(): void;
}

export const noLimits: ClientLimits = { signature: '{}', meter: undefined, connections: undefined };

const visitorQuotas = [
  ['producer_byte_rate', 'producerByteRate'],
  ['consumer_byte_rate', 'consumerByteRate'],
  ['request_percentage', 'requestPercentage'],
  ['max_connections', 'maxConnections'],
] as const;
// *Spare time* is request time that visitors may use beyond their own quotas: 250 ms a second for all of them together.
const spareTimeShape = { perSecond: 250, burstMs: 10_000, debtMsMax: 0 };
/**
 * A client that updates a key can take a *turn*, during which other updates of that key wait. A visitor may hold turns for 2 s
 * at once, and for a tenth of the time in the long run.
 */
const turnTimeShape = { perSecond: 100, burstMs: 20_000, debtMsMax: 60_000 };
/**
 * Limits the messages that no quota can delay, such as pings: so many per second, for each percent of a visitor's
 * `request_percentage`.
 */
const messagesPerPercent = 100;
/**
 * The longest that a visitor is throttled for the time that it has used. Kafka's limit is one second, which at a quota of 1%
 * would pay for only 10 ms of work.
 */
const visitorDebtMsMax = 10_000;

/** Pages may share a token that has no subject, so each address that uses it counts as one visitor. */
export function visitorNameOf({ subject, tokenId, host }: Principal): string {
  return subject ?? `${tokenId}\n${networkOf(host)}`;
}

/**
 * A visitor has quotas of its own, which are at most as large as its issuer's. Tokens without a subject instead share any quota
 * that was set for their issuer. Issuing them needs no permission, so a user could otherwise multiply its quota by issuing many.
 */
function ofVisitor(ofUser: AppliedQuotas, user: string, principal: Principal): AppliedQuotas {
  const quotas = { ...ofUser };
  const group = { user, subject: visitorNameOf(principal) };
  for (const [name, limitName] of visitorQuotas) {
    const given = ofUser[name];
    const limit = principal.visitor?.[limitName];
    const isSet = given !== undefined && given.isNodeDefault !== true;
    if (principal.subject === undefined && isSet) continue;
    const isShared = principal.subject === undefined && name === 'max_connections';
    const value = Math.min(given?.value ?? Infinity, limit ?? (isShared ? Infinity : defaultVisitorLimits[limitName]));
    quotas[name] = { value, group, ...(!(isSet && value === given.value) && { isNodeDefault: true }) };
  }
  return quotas;
}

/** Finds the quotas of clients on one data thread. As in Kafka, each node enforces them separately. */
export class QuotaEnforcer {
  readonly count: QuotaCounts;
  readonly #settings: QuotaSettings;
  readonly #ports: QuotaEnforcerPorts;
  readonly #table: ReadonlyMap<string, string>;
  readonly #buckets: SharedTable;
  readonly #connections: SharedTable;
  readonly #spareTime: TokenBucket;

  constructor(settings: QuotaSettings, ports: QuotaEnforcerPorts) {
    this.count = ports.count;
    this.#settings = settings;
    this.#ports = ports;
    this.#table = ports.security.tables.quotas;
    this.#buckets = new SharedTable(settings.memory?.buckets ?? createSharedTable());
    this.#connections = new SharedTable(settings.memory?.connections ?? createSharedTable());
    this.#spareTime = new TokenBucket(this.#buckets, 'spare time', spareTimeShape, ports.clock);
  }

  /** False while there are no quotas. Nothing is measured then. */
  get isActive(): boolean {
    const { defaults, hasVisitors = false } = this.#settings;
    return hasVisitors || this.#table.size > 0 || (defaults?.request_percentage ?? defaults?.max_connections) !== undefined;
  }

  onChange(callback: () => void): void {
    this.#ports.security.onChange((changes) => {
      if (changes.some(({ table }) => table === 'quotas')) callback();
    });
    this.#ports.security.onSuperUsersChange(callback);
  }

  /** `current` is returned if it still applies. */
  limitsOf(principal: Principal, clientId: string, current = noLimits): ClientLimits {
    if (!this.isActive) return noLimits;
    const user = principal.name.startsWith(visitorPrefix)
      ? principal.name
      : principal.name.slice(principal.name.indexOf(':') + 1);
    const ofUser = { ...this.#defaultsOf(principal, user), ...quotasOfClient(this.#table, user, clientId) };
    const isVisitor = principal.visitor !== undefined;
    const applied = isVisitor ? ofVisitor(ofUser, user, principal) : ofUser;
    const signature = JSON.stringify(applied);
    if (signature === current.signature) return current;
    const buckets = rateQuotas.flatMap((name) => (applied[name] ? [[name, this.#bucketOf(name, applied[name], isVisitor)]] : []));
    const needsSlowPath = applied.request_percentage !== undefined && !applied.request_percentage.isNodeDefault;
    const visitor = isVisitor ? this.#visitorBucketsOf(principal, !needsSlowPath) : undefined;
    const meter = buckets.length === 0 ? undefined : new ClientMeter(Object.fromEntries(buckets), visitor);
    return { signature, meter, connections: applied.max_connections && this.#countOf(applied.max_connections), needsSlowPath };
  }

  /** Counts the records that a visitor writes. */
  recordsBucketOf(principal: Principal): TokenBucket {
    const perSecond = principal.visitor?.producerRecordRate ?? defaultVisitorLimits.producerRecordRate;
    const shape = { perSecond, burstMs: recordBurstMs, debtMsMax: recordBurstMs };
    return new TokenBucket(this.#buckets, `records of ${principal.name}\n${visitorNameOf(principal)}`, shape, this.#ports.clock);
  }

  /** Counts the time for which a visitor makes the other updates of a key wait. */
  turnTimeOf(principal: Principal): TokenBucket {
    const name = `turns of ${principal.name}\n${visitorNameOf(principal)}`;
    return new TokenBucket(this.#buckets, name, turnTimeShape, this.#ports.clock);
  }

  /** `mayExceed` gives the visitor the node's spare time. It is false if an administrator has set its `request_percentage`. */
  #visitorBucketsOf(principal: Principal, mayExceed: boolean): VisitorBuckets {
    const perSecond = messagesPerPercent * (principal.visitor?.requestPercentage ?? defaultVisitorLimits.requestPercentage);
    const name = `messages of ${principal.name}\n${visitorNameOf(principal)}`;
    const shape = { perSecond, burstMs: 2 * visitorDebtMsMax, debtMsMax: visitorDebtMsMax };
    return {
      spareTime: mayExceed ? this.#spareTime : undefined,
      messages: new TokenBucket(this.#buckets, name, shape, this.#ports.clock),
    };
  }

  /**
   * Returns the node's default quotas for a principal. Unrelated clients share the principal of an anonymous client or a scoped
   * token without a subject, so these get one `request_percentage` bucket per address. With a single bucket, one of them could
   * throttle all the others.
   */
  #defaultsOf({ name, host, scope, subject }: Principal, user: string): AppliedQuotas {
    const { defaults } = this.#settings;
    const superUsers = this.#ports.security.dynamicSuperUsers ?? this.#settings.superUsers;
    const isUntrusted = (scope !== undefined && subject === undefined) || name === anonymousName;
    if (defaults === undefined || (scope === undefined && superUsers?.includes(name))) return {};
    const { request_percentage: percentage, max_connections: countMax } = defaults;
    const group = isUntrusted ? { user, ip: networkOf(host) } : { user };
    return {
      ...(percentage !== undefined && { request_percentage: { value: percentage, group, isNodeDefault: true } }),
      ...(countMax !== undefined && { max_connections: { value: countMax, group: { user }, isNodeDefault: true } }),
    };
  }

  /** Counts a new connection against `connection_creation_rate`. Returns false if it must be closed. */
  admitsAddress(host: string): boolean {
    const applied = this.isActive ? quotasOfAddress(this.#table, host).connection_creation_rate : undefined;
    if (applied === undefined || this.#bucketOf('connection_creation_rate', applied).tryTake(1)) return true;
    this.count.rejected('connection_creation_rate');
    return false;
  }

  /** The value is part of the bucket's name, so a changed quota starts without the debt of the old one. */
  #bucketOf(name: QuotaName, applied: AppliedQuota, isVisitor = false): TokenBucket {
    const { windowMs, windowsCount } = this.#settings;
    const burstMs = windowMs * (windowsCount - 1);
    const shape =
      name === 'request_percentage'
        ? { perSecond: applied.value * 10, burstMs, debtMsMax: isVisitor ? visitorDebtMsMax : windowMs }
        : { perSecond: applied.value, burstMs, debtMsMax: Number.POSITIVE_INFINITY };
    return new TokenBucket(this.#buckets, JSON.stringify([name, applied]), shape, this.#ports.clock);
  }

  #countOf({ value: countMax, group }: AppliedQuota): ConnectionCount {
    const table = this.#connections;
    const key = table.keyOf(JSON.stringify(group));
    return {
      enter: (isOpen) => {
        const fits = (count: number) => isOpen || count < countMax;
        if (fits(table.update(key, (count) => (fits(count) ? count + 1 : count)))) return true;
        this.count.rejected('max_connections');
        return false;
      },
      // The count is 0 if the table has evicted it.
      leave: () => void table.update(key, (count) => Math.max(0, count - 1)),
    };
  }
}
