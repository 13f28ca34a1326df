import type { Clock } from '@millrace/common/clock';
import { failed, ok } from '@millrace/common/result';
import { FollowerReads } from '../../../ts/gateway/partitions/follower-reads.js';
import { Leaders } from '../../../ts/gateway/partitions/leaders.js';
import type { Routing } from '../../../ts/gateway/partitions/routing.js';
import type { Deadlines } from '../../../ts/gateway/requests/deadlines.js';

/** Creates `Leaders` for a gateway that can reach no other node. */
export function localLeaders(routing: Routing, deadlines: Deadlines, clock: Clock): Leaders {
  const remotes = { find: () => failed({ error: 'leader-not-available' } as const), hasUnreachableLeader: false };
  const commands = { syncMetadata: async () => ok(undefined) };
  return new Leaders({ routing, remotes, commands, deadlines, clock, waitingSizeMax: 1 << 20 });
}

/** Creates `FollowerReads` without metrics. */
export function quietFollowerReads(routing: Routing, isEnabled = true): FollowerReads {
  return new FollowerReads(routing, isEnabled, { redirected: () => undefined, fetched: () => undefined });
}
