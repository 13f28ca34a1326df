// The lines that a workload client prints. A partition is written TOPIC-NUMBER, and a value PRODUCER:SEQUENCE. Times are
// milliseconds of CLOCK_MONOTONIC, which all processes on a machine share.
//
// ```
//   ack CLIENT PARTITION OFFSET VALUE SENT ACKED   a record was acknowledged; OFFSET is negative if the client was not told
//   fail CLIENT MESSAGE…                           the producer gave up on a record
//   flushed CLIENT                                 the producer has stopped, and every record has its ack or fail line
//   read CLIENT PARTITION OFFSET VALUE             a consumer received a record
//   assign CLIENT PARTITION TIME                   a group member was assigned a partition
//   commit CLIENT PARTITION OFFSET SENT ACKED      a group member committed; ACKED is negative if the outcome is unknown
//   error CLIENT MESSAGE…                          a consumer reported an error that it does not retry
// ```

interface PartitionEvent {
  readonly client: string;
  readonly partition: string;
}

export interface Read extends PartitionEvent {
  readonly kind: 'read';
  readonly offset: number;
  readonly value: string;
}

export interface Ack extends Omit<Read, 'kind'> {
  readonly kind: 'ack';
  readonly sentMs: number;
  readonly ackedMs: number;
}

export interface Assign extends PartitionEvent {
  readonly kind: 'assign';
  readonly atMs: number;
}

export interface Commit extends PartitionEvent {
  readonly kind: 'commit';
  readonly offset: number;
  readonly sentMs: number;
  readonly ackedMs: number;
}

export interface Notice {
  readonly kind: 'fail' | 'flushed' | 'error';
  readonly client: string;
  readonly message: string;
}

export type WorkloadEvent = Ack | Read | Assign | Commit | Notice;

export function monotonicMs(): number {
  return Number(process.hrtime.bigint() / 1_000_000n);
}

/** Parses one line. A line that is not an event is returned as an error, so that it cannot go unnoticed. */
export function parseEvent(line: string): WorkloadEvent {
  const [kind, client = '', ...rest] = line.split(' ');
  const [partition = '', offset, value = ''] = rest;
  switch (kind) {
    case 'read':
      return { kind, client, partition, offset: Number(offset), value };
    case 'ack':
      return { kind, client, partition, offset: Number(offset), value, sentMs: Number(rest[3]), ackedMs: Number(rest[4]) };
    case 'assign':
      return { kind, client, partition, atMs: Number(rest[1]) };
    case 'commit':
      return { kind, client, partition, offset: Number(offset), sentMs: Number(rest[2]), ackedMs: Number(rest[3]) };
    case 'fail':
    case 'flushed':
    case 'error':
      return { kind, client, message: rest.join(' ') };
    default:
      return { kind: 'error', client: 'unknown', message: `unexpected output: ${line}` };
  }
}
