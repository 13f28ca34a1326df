import type { GroupStatus } from '@millrace/client';
import { divideNumbers, type NumberOwner } from '@millrace/protocol/copartitioning';

// Instances find each other through the consumer group. Each uses the client id `APPLICATION_ID-INSTANCE_ID@HOST:PORT`.

export interface Instance extends NumberOwner {
  /** Where it serves queries. */
  readonly address: string;
}

export function instancesOf({ members }: Pick<GroupStatus, 'members'>): readonly Instance[] {
  return members.map(({ memberId, clientId, assignment }) => {
    const [name = '', address = ''] = clientId.split('@');
    return { memberId, name, address, numbers: [...new Set(assignment.flatMap(({ partitions }) => partitions))] };
  });
}

/**
 * Returns the partition numbers for which a member is a standby: it keeps a copy of the state of their tasks, to take over
 * quickly. The first standby of a partition is the member that the group's assignor would give it to if its owner left. The
 * second would get it if that one left too, and so on.
 */
export function standbyNumbers(
  instances: readonly Instance[],
  memberId: string,
  partitionCounts: readonly number[],
  replicasCount: number,
): readonly number[] {
  const visit = (members: readonly Instance[], leaving: Instance, numbers: readonly number[], depth: number): number[] => {
    if (leaving.memberId === memberId) return depth > 0 ? [...numbers] : [];
    if (depth === replicasCount || numbers.length === 0) return [];
    const others = members.filter((member) => member !== leaving);
    const owners = divideNumbers(others, partitionCounts);
    const after = others.map((member) => ({
      ...member,
      numbers: owners.flatMap((owner, number) => (owner === member ? number : [])),
    }));
    return after.flatMap((heir) => {
      const inherited = numbers.filter((number) => heir.numbers.includes(number));
      return visit(after, heir, inherited, depth + 1);
    });
  };
  return instances.flatMap((owner) => visit(instances, owner, owner.numbers, 0));
}
