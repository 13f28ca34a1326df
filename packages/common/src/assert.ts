/**
 * Thrown when an internal invariant is violated, which always means a bug in Millrace. Code that can discard the affected
 * state, such as a connection or a coordinator, catches it. Elsewhere, the thread's entry point exits the process.
 */
export class BrokenInvariant extends Error {
  override readonly name = 'BrokenInvariant';
}

/**
 * An exception while a command was being written to a shard's ring buffer. The buffer may now be corrupt, so this ends the
 * process, where other exceptions in a request only close the connection.
 */
export class StorageFault extends BrokenInvariant {
  constructor(cause: unknown) {
    super(`a call to a shard failed: ${cause instanceof Error ? cause.stack : cause}`);
  }
}

/**
 * Checks an internal invariant, in production too. Never use it to validate input from a client, a peer or the disk: return
 * a `Result` for those. On per-batch paths, pass the message as a function, because formatting a large number costs more
 * than the check.
 */
export function assert(condition: boolean, message: string | (() => string)): asserts condition {
  if (!condition) throw new BrokenInvariant(typeof message === 'string' ? message : message());
}

/** Returns the stack trace of a caught exception, for the log. Rethrows a `StorageFault`, which must end the process. */
export function stackOfContained(error: unknown): string {
  if (error instanceof StorageFault) throw error;
  return error instanceof Error ? (error.stack ?? error.message) : String(error);
}
