// Tells a node with a slow disk whether giving up its partitions can help. Moving them needs a metadata commit, and therefore a
// majority of Raft voters whose disks work. If the disks of most voters are slow too, as on shared storage, it cannot.

import { anything, boolean, object } from '../../rpc/schema.js';
import type { RaftHost } from '../raft/host.js';
import type { ControlLinks } from './links.js';

export const diskCall = { name: 'disk', request: anything, response: object({ isSlow: boolean }) };

/** What a node whose own disk is slow knows about the disks of the other voters. */
export class VoterDisks {
  readonly #raft: RaftHost;
  readonly #links: ControlLinks;
  readonly #slowMembers = new Set<number>();

  constructor(raft: RaftHost, links: ControlLinks) {
    this.#raft = raft;
    this.#links = links;
  }

  /** Asks the voters again, and returns whether a majority had working disks the last time. */
  poll(): boolean {
    const { voters } = this.#raft;
    const working = voters.filter((member) => member !== this.#raft.state.member && !this.#slowMembers.has(member));
    for (const member of voters) {
      this.#links.toMember(member)?.request(diskCall, {}, (response) => {
        if (response?.isSlow === true) this.#slowMembers.add(member);
        else this.#slowMembers.delete(member);
      });
    }
    return 2 * working.length > voters.length;
  }
}
