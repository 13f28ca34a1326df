import { actions } from '@millrace/protocol/security/actions';
import type { MemberHeartbeat, NamedPartitions } from '../../model/groups/group-members.js';
import type { Access } from './access.js';

type Assignment = readonly NamedPartitions[];

interface Member extends Pick<MemberHeartbeat, 'groupId' | 'memberId'> {
  /** The topics that it subscribed to by name. It already knows those names. */
  named: ReadonlySet<string>;
  /** As the coordinator last sent it. */
  assigned: Assignment | undefined;
  /** As the client last received it. */
  visible: Assignment;
}

/**
 * Hides the topics in a consumer's assignment that it may not describe. The coordinator assigns no such topic, but it takes a
 * moment to react to a revocation, and a client may use another member's ID. The coordinator sends an assignment only when that
 * changes, so this class keeps the last one and sends it again when the ACLs change what is visible. It follows one member: the
 * one that it saw last.
 */
export class VisibleAssignment {
  #member: Member | undefined;

  /** Takes a successful heartbeat and the assignment in its response, and returns the assignment to send, if any. */
  filter(
    access: Access,
    { groupId, memberId, topics }: Pick<MemberHeartbeat, 'groupId' | 'memberId' | 'topics'>,
    assignment: Assignment | undefined,
  ): Assignment | undefined {
    if (!access.isEnforced) return assignment;
    if (this.#member?.groupId !== groupId || this.#member.memberId !== memberId)
      this.#member = { groupId, memberId, named: new Set(), assigned: undefined, visible: [] };
    const member = this.#member;
    if (topics !== undefined) member.named = new Set(topics);
    member.assigned = assignment ?? member.assigned;
    if (member.assigned === undefined) return undefined;
    const before = member.visible;
    const visible = member.assigned.filter(({ topic }) => member.named.has(topic) || access.allows(actions.describeTopic(topic)));
    member.visible = visible;
    return visible.length === before.length && assignment === undefined && visible.every((each, index) => each === before[index])
      ? undefined
      : visible;
  }
}
