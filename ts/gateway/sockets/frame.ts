import type { LeasedRegion } from '../../model/ports.js';

/**
 * Batches sent zero-copy from their segment file to the socket. `chunk` keeps the file open until it is released.
 */
export interface FilePart {
  readonly chunk: LeasedRegion;
  /**
   * Reads the same bytes again when they can no longer be sent from the file. Passes `undefined` if the batches no longer
   * exist.
   */
  reread(done: (bytes: Uint8Array | undefined) => void): void;
}

/** One message to a client, as a list of parts sent in order. The parts are owned by the call that sends them. */
export interface Frame {
  readonly parts: readonly Uint8Array[];
  /** Sent after `parts`. Only for sockets that support sending from files. */
  readonly file?: FilePart | undefined;
  /** Total bytes, including `file`. */
  readonly size: number;
}

export function frameOf(...parts: readonly Uint8Array[]): Frame {
  return { parts, size: parts.reduce((sum, part) => sum + part.length, 0) };
}
