/** The system calls that `strace -f -y` recorded for one thread between two markers. */
export interface TracedCalls {
  readonly enters: number;
  /** Reads and writes on the given file descriptor. */
  readonly descriptorCalls: number;
  /** Counts of all calls, by system call name. */
  readonly byName: ReadonlyMap<string, number>;
}

/** Nonexistent paths that the scenario accesses to mark the start and end of the measured part of a trace. */
export const markers = { begin: '/millrace-bench-begin', end: '/millrace-bench-end' } as const;

/** Counts the calls that the marking thread made between the markers. Returns an error message if a marker is missing. */
export function countCalls(trace: string, descriptor: number): TracedCalls | string {
  const calls = trace.split('\n').flatMap((line) => parseCall(line) ?? []);
  const begin = calls.findIndex(({ rest }) => rest.includes(`"${markers.begin}"`));
  const end = calls.findIndex(({ rest }) => rest.includes(`"${markers.end}"`));
  if (begin < 0 || end < begin) return 'the trace lacks its begin or end marker';
  const thread = calls[begin]?.thread;
  const between = calls.slice(begin + 1, end).filter((call) => call.thread === thread);
  const byName = new Map<string, number>();
  for (const { name } of between) byName.set(name, (byName.get(name) ?? 0) + 1);
  const usesDescriptor = ({ name, rest }: Call) => /^(read|write)$/.test(name) && rest.startsWith(`${descriptor}<`);
  return { enters: byName.get('io_uring_enter') ?? 0, descriptorCalls: between.filter(usesDescriptor).length, byName };
}

interface Call {
  readonly thread: string;
  readonly name: string;
  readonly rest: string;
}

// Parses "1234 read(5<…>, …) = 8". A call interrupted by another thread is split over two lines, and only the first matches.
function parseCall(line: string): Call | undefined {
  const found = /^(?:\[pid +)?(\d+)\]? +(\w+)\((.*)$/.exec(line);
  if (found === null) return undefined;
  const [, thread = '', name = '', rest = ''] = found;
  return { thread, name, rest };
}
