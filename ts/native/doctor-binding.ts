/** What native/src/binding/doctor.rs exports. */
export interface DoctorBinding {
  probeUring(): BindingUring;
  probeSockets(): BindingSockets;
  probeDirectory(path: string): BindingDirectory;
  diskSpace(path: string): BindingSpace;
  /** Blocks for at most the time budget, or for one write if that takes longer. */
  measureDisk(path: string, workload: BindingDiskWorkload): BindingDiskTimings;
  measureSend(path: string, way: 'sendfile' | 'buffer', budgetMs: number): BindingSend;
  /** Measures the loopback round-trip time between two threads that are asleep before each message. */
  measureRoundTrip(budgetMs: number): BindingRoundTrip;
}

/** Result of probing io_uring. The other fields are valid only if `error` is empty. */
export interface BindingUring {
  readonly error: string;
  readonly hasSingleIssuer: boolean;
  readonly hasDeferTaskrun: boolean;
  readonly registeredSizeMax: number;
}

/** Result of probing the socket backend. `fallbackReason` is empty if the preferred backend is available. */
export interface BindingSockets {
  readonly error: string;
  readonly kind: string;
  readonly fallbackReason: string;
}

export interface BindingDirectory {
  readonly error: string;
  readonly freeSize: number;
  readonly totalSize: number;
  readonly directError: string;
  /** 0 if the kernel or the filesystem does not report it. */
  readonly directMemoryAlignment: number;
  readonly directPositionAlignment: number;
  /** Whether the kernel reports which pages are in the page cache. */
  readonly tellsResidency: boolean;
  /** The default page cache mode for large writes. Empty if `error` is set. */
  readonly pageCache: 'direct' | 'dontcache' | 'buffered' | '';
}

export interface BindingSpace {
  readonly error: string;
  /** Bytes available to an unprivileged process. */
  readonly freeSize: number;
  readonly totalSize: number;
}

export interface BindingDiskWorkload {
  readonly io: 'uring' | 'fallback';
  /**
   * The workload: synced journal writes (`linked`, `dsync`), segment writes by page cache mode (`direct`, `pass`, `keep`),
   * uncached reads (`read`), journal and segment writes together (`stored-*`), direct appends (`deposited`), or segment
   * preallocation (`reserved`).
   */
  readonly way:
    | ('linked' | 'dsync' | 'direct' | 'dontcache' | 'buffered' | 'read')
    | ('stored-linked' | 'stored-dsync' | 'deposited' | 'reserved');
  readonly areCoresAwake: boolean;
  readonly size: number;
  /** Number of writes in flight at once. */
  readonly depth: number;
  /** Minimum time between the starts of two operations. */
  readonly intervalUs?: number;
  readonly budgetMs: number;
  readonly countMax: number;
}

export interface BindingDiskTimings {
  readonly error: string;
  readonly p50Us: number;
  readonly p99Us: number;
  /** The latency distribution: the midpoints of 100 equal groups of the sorted samples. */
  readonly spreadUs: readonly number[];
  readonly count: number;
  readonly elapsedMs: number;
}

export interface BindingRoundTrip {
  readonly error: string;
  readonly p50Us: number;
  readonly p99Us: number;
}

export interface BindingSend {
  readonly error: string;
  readonly size: number;
  readonly elapsedMs: number;
  /** CPU time of the sending thread. */
  readonly cpuMs: number;
}
