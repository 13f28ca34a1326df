// The counters that each node shares with steps.ts through a file. step-meter.c has the same values.

export const meters = ['Rust steps', 'JavaScript steps', 'heap bytes', 'system calls'] as const;
export type Meter = (typeof meters)[number];

/** What one counter counts. The name is that of its function, if it has one. */
export interface Site {
  readonly meter: Meter;
  readonly name: string;
}

/** The number of 32-bit counters, and where a node maps them. */
export const [sitesMax, countersAddress] = [1 << 18, 0x4800_0000_0000];

/** The counters that belong to no function. */
export const fixedSites = { copies: 0, searches: 1, heap: 2 } as const;

/** The global variable through which the instrumented program reaches the counters. */
export const countersName = '$steps';
