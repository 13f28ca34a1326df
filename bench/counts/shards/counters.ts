import { readFileSync } from 'node:fs';

/** The index of each 32-bit field in the file that call-meter.c maps. */
export const fields = {
  /** Calls from JavaScript into Rust. */
  crossings: 0,
  /** Calls from Rust into JavaScript: for a socket, a doorbell or an I/O completion. */
  javascript_wakes: 1,
  /** Writes to an eventfd by a data thread. */
  thread_wakes: 2,
  system_calls: 3,
  /** The ID of the thread that accepted the latest connection. */
  accepting_thread: 4,
} as const;

export type Counters = Readonly<Record<keyof typeof fields, number>>;

export function readCounters(file: string): Counters {
  const bytes = readFileSync(file);
  return Object.fromEntries(Object.entries(fields).map(([name, index]) => [name, bytes.readUInt32LE(4 * index)])) as Counters;
}
