// The controller commands behind Kafka's CreateAcls and DeleteAcls. Each checks a request against the current metadata and
// returns the records to commit. The ACLs are a table in the metadata, in which the key encodes the whole ACL and the value is
// empty.

import { failed, ok } from '@millrace/common/result';
import type { Acl, AclFilter } from '@millrace/protocol/security/acl';
import {
  aclFilterProblem,
  aclKey,
  aclLimits,
  aclOfKey,
  aclProblem,
  changeSizeProblem,
  matchesFilter,
  totalLength,
} from '../../model/security/acl-table.js';
import { anyObject, array, object } from '../../rpc/schema.js';
import type { Image } from '../metadata/image.js';
import { once } from './command.js';
import { type Decision, invalidRequest, securityEntry } from './decision.js';

const { countMax, tableLengthMax, changesMax, filtersMax } = aclLimits;
/**
 * The most comparisons of a filter with an ACL in one request. It allows 40 filters without a resource name on a full ACL table.
 */
const comparisonsMax = 2_000_000;

export const aclCommands = {
  // Neither is sent again after a timeout: a repeated creation could restore an ACL that was deleted in between.
  createAcls: once(object({ acls: array<Acl>(anyObject) }), createAcls),
  deleteAcls: once(object({ filters: array<AclFilter>(anyObject) }), deleteAcls),
};

/** Creates all of the ACLs or none. Creating one that exists is not an error. */
export function createAcls(image: Image, { acls }: { readonly acls: readonly Acl[] }): Decision<undefined> {
  const problem = acls.map(aclProblem).find((each) => each !== undefined) ?? changeSizeProblem(acls);
  if (problem !== undefined) return invalidRequest(problem);
  const table = image.security.acls;
  const added = [...new Set(acls.map(aclKey))].filter((key) => !table.has(key));
  if (table.size + added.length > countMax || totalLength(table.keys()) + totalLength(added) > tableLengthMax) {
    const message = `the cluster has ${table.size} ACLs, and may have at most ${countMax} with ${tableLengthMax} characters in total; delete unused ones, or combine some into prefixed patterns`;
    return failed({ error: 'policy-violation', message });
  }
  return ok({ records: added.map((key) => securityEntry('acls', key, '')), response: undefined });
}

/** Deletes the ACLs that match any filter, and responds with the matches of each. */
export function deleteAcls(
  image: Image,
  { filters }: { readonly filters: readonly AclFilter[] },
): Decision<readonly (readonly Acl[])[]> {
  if (filters.length > filtersMax)
    return invalidRequest(`a request may have at most ${filtersMax} filters, not ${filters.length}`);
  const problem = filters.map(aclFilterProblem).find((each) => each !== undefined);
  if (problem !== undefined) return invalidRequest(problem);
  const all = Array.from(image.security.acls.keys(), aclOfKey);
  const byName = Map.groupBy(all, ({ resourceName }) => resourceName);
  const candidatesOf = ({ patternType, resourceName }: AclFilter) =>
    patternType === 'match' || resourceName === undefined ? all : (byName.get(resourceName) ?? []);
  const comparisons = filters.reduce((sum, filter) => sum + candidatesOf(filter).length, 0);
  if (comparisons > comparisonsMax)
    return invalidRequest(
      `the filters need ${comparisons} comparisons with ACLs, and at most ${comparisonsMax} are allowed; send fewer at a time`,
    );
  const matches: (readonly Acl[])[] = [];
  let count = 0;
  for (const filter of filters) {
    const matching = candidatesOf(filter).filter((acl) => matchesFilter(acl, filter));
    count += matching.length;
    matches.push(matching);
    if (count > changesMax) break;
  }
  const tooLarge = changeSizeProblem(matches.flat());
  if (tooLarge !== undefined) return invalidRequest(tooLarge);
  const records = Array.from(new Set(matches.flat()), (acl) => securityEntry('acls', aclKey(acl), undefined));
  return ok({ records, response: matches });
}
