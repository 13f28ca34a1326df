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

/** Without a set, deletes the one of that name. Storing an equal one changes nothing, so it ends no login. */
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
