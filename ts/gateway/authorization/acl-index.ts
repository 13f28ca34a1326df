import { addToCount } from '@millrace/common/collections';
import { type Acl, type ResourceType, resourceTypes, wildcard } from '@millrace/protocol/security/acl';
import { canonicalHost } from '@millrace/protocol/security/host';
import { aclOfKey } from '../../model/security/acl-table.js';

export interface IndexedAcl {
  readonly acl: Acl;
  /** The ACL's host in its canonical spelling, or `undefined` if it applies to all hosts. */
  readonly host: string | undefined;
}

/** The ACLs of one resource pattern, by principal. */
export type PatternAcls = ReadonlyMap<string, ReadonlySet<IndexedAcl>>;

type Patterns = Map<string, Map<string, Set<IndexedAcl>>>;

/** The ACLs of one resource type. No map holds an empty collection. */
class TypeIndex {
  readonly literal: Patterns = new Map();
  readonly prefixed: Patterns = new Map();
  /** The number of prefixed ACLs for each length of prefix. */
  readonly prefixLengths = new Map<number, number>();
  /** The number of ACLs for each host that one names. */
  readonly hosts = new Map<string, number>();
  readonly byPrincipal = new Map<string, Set<IndexedAcl>>();

  add(entry: IndexedAcl): void {
    const { patternType, resourceName, principal } = entry.acl;
    const ofPattern = this[patternType].getOrInsertComputed(resourceName, () => new Map());
    for (const sets of [ofPattern, this.byPrincipal]) sets.set(principal, (sets.get(principal) ?? new Set()).add(entry));
    if (patternType === 'prefixed') addToCount(this.prefixLengths, resourceName.length, 1);
    if (entry.host !== undefined) addToCount(this.hosts, entry.host, 1);
  }

  delete(entry: IndexedAcl): void {
    const { patternType, resourceName, principal } = entry.acl;
    const ofPattern = this[patternType].get(resourceName);
    for (const sets of [ofPattern, this.byPrincipal]) {
      sets?.get(principal)?.delete(entry);
      if (sets?.get(principal)?.size === 0) sets.delete(principal);
    }
    if (ofPattern?.size === 0) this[patternType].delete(resourceName);
    if (patternType === 'prefixed') addToCount(this.prefixLengths, resourceName.length, -1);
    if (entry.host !== undefined) addToCount(this.hosts, entry.host, -1);
  }
}

/**
 * Finds the ACLs of a resource with one map lookup per distinct length of prefix, plus two, however many ACLs there are.
 * Updated one ACL at a time.
 */
export class AclIndex {
  readonly #byKey = new Map<string, IndexedAcl>();
  readonly #byType = Object.fromEntries(resourceTypes.map((type) => [type, new TypeIndex()])) as Record<ResourceType, TypeIndex>;

  /** `key` is a key of the security table `acls`. */
  add(key: string): void {
    if (this.#byKey.has(key)) return;
    const acl = aclOfKey(key);
    const entry = { acl, host: acl.host === wildcard ? undefined : (canonicalHost(acl.host) ?? acl.host) };
    this.#byKey.set(key, entry);
    this.#byType[acl.resourceType].add(entry);
  }

  delete(key: string): void {
    const entry = this.#byKey.get(key);
    if (entry === undefined) return;
    this.#byKey.delete(key);
    this.#byType[entry.acl.resourceType].delete(entry);
  }

  all(): readonly Acl[] {
    return Array.from(this.#byKey.values(), ({ acl }) => acl);
  }

  /** The ACLs of each pattern that covers the resource. */
  patternsOf(type: ResourceType, name: string): readonly PatternAcls[] {
    const { literal, prefixed, prefixLengths } = this.#byType[type];
    const found = [literal.get(name), literal.get(wildcard)];
    for (const length of prefixLengths.keys()) if (length <= name.length) found.push(prefixed.get(name.slice(0, length)));
    return found.filter((acls) => acls !== undefined);
  }

  /** Whether an ACL applies to this host alone. */
  namesHost(type: ResourceType, host: string): boolean {
    return this.#byType[type].hosts.has(canonicalHost(host) ?? host);
  }

  ofPrincipal(type: ResourceType, principal: string): Iterable<IndexedAcl> {
    return this.#byType[type].byPrincipal.get(principal) ?? [];
  }
}
