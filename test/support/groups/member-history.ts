// Checks what the members of one group did with the partitions of one topic. All times come from one machine's wall clock.

interface PartitionEvent {
  /** Names one run of a process or tab. */
  readonly member: string;
  readonly partition: number;
  readonly at: number;
}

interface Processed extends PartitionEvent {
  readonly type: 'processed';
  readonly offset: number;
  readonly key: string;
  /** `at` is when the handler started. */
  readonly finishedAt: number;
}

export type MemberEvent =
  | Processed
  | (PartitionEvent & { readonly type: 'assigned' | 'revoked' | 'lost' })
  /** The offset was known to be committed at this time. */
  | (PartitionEvent & { readonly type: 'committed'; readonly offset: number });

export interface MemberHistory {
  /** Each member's events are in its own order. */
  readonly events: readonly MemberEvent[];
  /** The number of acknowledged records in each partition. */
  readonly endOffsets: readonly number[];
  /** Members that keep only the order of each key. */
  isConcurrent(member: string): boolean;
}

/** One member's ownership of one partition. */
interface Tenure {
  readonly member: string;
  readonly from: number;
  /** When it was revoked. A member that is killed or frozen cannot report that, so otherwise when its last handler started. */
  until: number;
  readonly records: Processed[];
}

/** Returns a description of each violation. */
export function violationsOf({ events, endOffsets, isConcurrent }: MemberHistory): readonly string[] {
  return endOffsets.flatMap((endOffset, partition) => {
    const own = events.filter((event) => event.partition === partition);
    const { tenures, strays } = tenuresOf(own);
    const violations = [
      ...strays.map(({ member, offset }) => `not an owner: ${member} processed offset ${offset}`),
      ...overlaps(tenures),
      ...tenures.flatMap((tenure) => disorders(tenure, isConcurrent(tenure.member))),
      ...commitViolations(own, endOffset),
    ];
    return violations.map((text) => `partition ${partition}: ${text}`);
  });
}

function tenuresOf(events: readonly MemberEvent[]) {
  const tenures: Tenure[] = [];
  const strays: Processed[] = [];
  const latest = new Map<string, { readonly tenure: Tenure; endedAt: number }>();
  for (const event of events) {
    const { member, at } = event;
    const current = latest.get(member);
    if (event.type === 'assigned') {
      const tenure = { member, from: at, until: at, records: [] };
      tenures.push(tenure);
      latest.set(member, { tenure, endedAt: Number.POSITIVE_INFINITY });
    } else if (event.type === 'processed') {
      // A handler is reported when it finishes, which can be after its partition was lost and even assigned again.
      const tenure = tenures.findLast((each) => each.member === member && each.from <= at);
      if (tenure === undefined || (tenure === current?.tenure && at > current.endedAt)) strays.push(event);
      else {
        tenure.records.push(event);
        tenure.until = Math.max(tenure.until, at);
      }
    } else if (event.type !== 'committed' && current !== undefined) {
      current.endedAt = Math.min(current.endedAt, at);
      if (event.type === 'revoked') current.tenure.until = at;
    }
  }
  return { tenures: tenures.sort((a, b) => a.from - b.from), strays };
}

function overlaps(tenures: readonly Tenure[]): readonly string[] {
  return tenures.flatMap((later, index) =>
    tenures
      .slice(0, index)
      .filter(({ until }) => until > later.from)
      .map(({ member, until }) => `two owners: ${later.member} from ${later.from}, and ${member} until ${until}`),
  );
}

function disorders({ member, records }: Tenure, isConcurrent: boolean): readonly string[] {
  const previousOf = new Map<string, Processed>();
  return records.flatMap((record) => {
    const lane = isConcurrent ? record.key : '';
    const previous = previousOf.get(lane);
    previousOf.set(lane, record);
    if (previous === undefined) return [];
    const step = `${member} went from offset ${previous.offset} to ${record.offset}`;
    if (record.offset <= previous.offset || record.at < previous.finishedAt) return `non-monotonic poll: ${step}`;
    return !isConcurrent && record.offset > previous.offset + 1 ? `poll skip: ${step}` : [];
  });
}

function commitViolations(events: readonly MemberEvent[], endOffset: number): readonly string[] {
  const commits = events.filter((event) => event.type === 'committed').sort((a, b) => a.at - b.at);
  const runs = Array.from({ length: endOffset }, (): Processed[] => []);
  for (const event of events) if (event.type === 'processed') runs[event.offset]?.push(event);
  return runs.flatMap((ofOffset, offset) => {
    if (ofOffset.length === 0) return `never processed: offset ${offset}`;
    const committedAt = commits.find((commit) => commit.offset > offset)?.at ?? Number.POSITIVE_INFINITY;
    if (ofOffset.every(({ finishedAt }) => finishedAt > committedAt))
      return `committed before it was processed: offset ${offset}`;
    const repeat = ofOffset.find(({ at }) => at > committedAt);
    return repeat === undefined ? [] : `processed after it was committed: offset ${offset}, by ${repeat.member}`;
  });
}
