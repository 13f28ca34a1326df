// The controller's command that creates, replaces or deletes a rule set. A rule set says which topics and keys a visitor may use,
// based on the claims of its token (ts/model/security/rule-sets.ts). A visitor is the holder of a limited token, typically a web
// page.
//
// The command changes nothing itself. It checks the request against the `Image`, the cluster's current metadata in memory, and
// returns the records that the controller then appends to the metadata log. It is `repeatable`: a node may send it again if it
// does not learn the outcome.

import { failed, ok } from '@millrace/common/result';
import type { RuleSet } from '@millrace/protocol/admin/generated/api';
import { listRuleSets, ruleSetProblem, ruleSetsMax } from '../../model/security/rule-sets.js';
import { anyObject, object, optional, text } from '../../rpc/schema.js';
import type { Image } from '../metadata/image.js';
import { repeatable } from './command.js';
import { type Decision, securityEntry } from './decision.js';

export const ruleSetCommands = {
  storeRuleSet: repeatable(object({ name: text, set: optional<RuleSet>(anyObject) }), storeRuleSet),
};

/**
 * Stores `set` under `name`, or deletes the rule set of that name if `set` is absent. Storing an identical set writes no record,
 * so the visitors that are logged in under it stay connected.
 */
export function storeRuleSet(
  { security }: Image,
  { name, set }: { readonly name: string; readonly set?: RuleSet | undefined },
): Decision<undefined> {
  const others = listRuleSets(security).filter((each) => each.name !== name);
  const message =
    set && (others.length < ruleSetsMax ? ruleSetProblem(set, others) : `a cluster may have at most ${ruleSetsMax} rule sets`);
  if (message !== undefined) return failed({ error: 'invalid-request', message });
  const value = set && JSON.stringify(set);
  return ok({
    records: security.visitors.get(name) === value ? [] : [securityEntry('visitors', name, value)],
    response: undefined,
  });
}
