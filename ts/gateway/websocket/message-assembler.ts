import { concatBytes } from '@millrace/common/bytes';
import { closeCodes, opcodes, readClose } from './frames.js';

// Assembles a connection's WebSocket frames into messages and control actions (RFC 6455, sections 5.4 and 5.5). Does no I/O.
// Native code has already validated each individual frame.
//
// ```text
// text or binary ─┬─ unfragmented ─► message
//                 └─ first fragment ─► more fragments ─► last fragment ─► message
// ```
//
// Control frames may arrive between any two fragments.

/** The action that a frame requires. */
export type FrameAction =
  /** `bytes` is valid only during the call. */
  | { readonly do: 'message'; readonly bytes: Uint8Array; readonly isBinary: boolean }
  | { readonly do: 'pong'; readonly bytes: Uint8Array }
  /** The peer sent Close. Respond with this code and close the connection. */
  | { readonly do: 'end'; readonly code: number }
  | { readonly do: 'fail'; readonly code: number; readonly reason: string }
  | { readonly do: 'nothing' };

const nothing: FrameAction = { do: 'nothing' };

/**
 * How long a frame or fragmented message may take to arrive while others are waiting for its memory. The limit is needed
 * because any client can connect to this port.
 */
export const slowFrameMs = 3000;

interface PartialMessage {
  readonly isBinary: boolean;
  /** The time until which it cannot be evicted. */
  readonly keptUntilMs: number;
  readonly parts: Uint8Array[];
  size: number;
  /** Closes the message's connection. */
  readonly evict: () => void;
}

/** The memory budget for the fragmented messages of all connections. A sole message may exceed it. */
export class FragmentMemory {
  readonly #sizeMax: number;
  /** Incomplete messages, oldest first. */
  readonly #messages = new Set<PartialMessage>();
  #size = 0;

  constructor(sizeMax: number) {
    this.#sizeMax = sizeMax;
  }

  get size(): number {
    return this.#size;
  }

  /**
   * Reserves memory for a fragment. If there is not enough, evicts the oldest messages that have been too slow. Otherwise a
   * single client could hold the memory forever.
   */
  tryReserve(partial: PartialMessage, size: number, nowMs: number): boolean {
    this.#messages.add(partial);
    for (const slow of this.#evictionCandidates(partial, size, nowMs)) {
      this.release(slow);
      slow.evict();
    }
    if (!this.#fits(partial, size, this.#size)) return false;
    this.#size += size;
    partial.size += size;
    return true;
  }

  #fits(partial: PartialMessage, size: number, usedSize: number): boolean {
    return usedSize <= partial.size || usedSize + size <= this.#sizeMax;
  }

  /** Returns the slow messages to evict, or none if evicting them would not free enough. */
  #evictionCandidates(partial: PartialMessage, size: number, nowMs: number): readonly PartialMessage[] {
    const slow: PartialMessage[] = [];
    let freed = 0;
    for (const one of this.#messages) {
      if (this.#fits(partial, size, this.#size - freed)) return slow;
      if (one === partial) break;
      if (nowMs <= one.keptUntilMs) continue;
      slow.push(one);
      freed += one.size;
    }
    return [];
  }

  release(partial: PartialMessage): void {
    if (this.#messages.delete(partial)) this.#size -= partial.size;
  }
}

export class MessageAssembler {
  messageSizeMax: number;
  /**
   * Set before a login, and for a client with a limited token. Its incomplete message may then be evicted for any newer one,
   * without the usual `slowFrameMs` of grace.
   */
  isUntrusted = false;
  readonly #memory: FragmentMemory;
  readonly #evict: () => void;
  /** The fragmented message being assembled. Usually `undefined`, because most connections never fragment. */
  #partial: PartialMessage | undefined;

  /** `evict` closes the connection when others need the memory of its incomplete message. */
  constructor(messageSizeMax: number, memory: FragmentMemory, evict: () => void) {
    this.messageSizeMax = messageSizeMax;
    this.#memory = memory;
    this.#evict = evict;
  }

  /** Whether a fragmented message has started and is not complete yet. */
  get isMidMessage(): boolean {
    return this.#partial !== undefined;
  }

  /** `head` is the frame's first byte. */
  onFrame(head: number, bytes: Uint8Array, nowMs: number): FrameAction {
    const isLast = head >= 0x80;
    const opcode = head & 0x0f;
    switch (opcode) {
      case opcodes.text:
      case opcodes.binary:
        return this.#onMessage(opcode === opcodes.binary, isLast, bytes, nowMs);
      case opcodes.continuation:
        return this.#onContinuation(isLast, bytes, nowMs);
      case opcodes.ping:
        return { do: 'pong', bytes };
      case opcodes.close:
        return this.#onClose(bytes);
      default:
        // A pong. The server sends no pings, so it is ignored.
        return nothing;
    }
  }

  /** Discards any incomplete message and releases its memory. */
  reset(): void {
    if (this.#partial !== undefined) this.#memory.release(this.#partial);
    this.#partial = undefined;
  }

  #onMessage(isBinary: boolean, isLast: boolean, bytes: Uint8Array, nowMs: number): FrameAction {
    if (this.#partial !== undefined) return protocolError('new message inside a fragmented message');
    if (isLast) return { do: 'message', bytes, isBinary };
    this.#partial = {
      isBinary,
      keptUntilMs: this.isUntrusted ? -1 : nowMs + slowFrameMs,
      parts: [],
      size: 0,
      evict: this.#evict,
    };
    return this.#storeFragment(this.#partial, bytes, nowMs);
  }

  #onContinuation(isLast: boolean, bytes: Uint8Array, nowMs: number): FrameAction {
    const partial = this.#partial;
    if (partial === undefined) return protocolError('continuation frame without an initial fragment');
    const stored = this.#storeFragment(partial, bytes, nowMs);
    if (!isLast || stored.do === 'fail') return stored;
    this.reset();
    return { do: 'message', bytes: assemble(partial), isBinary: partial.isBinary };
  }

  #storeFragment(partial: PartialMessage, bytes: Uint8Array, nowMs: number): FrameAction {
    if (partial.size + bytes.length > this.messageSizeMax) {
      return { do: 'fail', code: closeCodes.tooBig, reason: 'limit-exceeded' };
    }
    if (!this.#memory.tryReserve(partial, bytes.length, nowMs))
      return { do: 'fail', code: closeCodes.tryLater, reason: 'overloaded' };
    // Merge small fragments, because each one costs more memory than its payload.
    const last = partial.parts.at(-1);
    if (last !== undefined && last.length < fragmentSizeMin) partial.parts[partial.parts.length - 1] = concatBytes([last, bytes]);
    else partial.parts.push(bytes.slice());
    return nothing;
  }

  #onClose(content: Uint8Array): FrameAction {
    const code = readClose(content);
    if (!code.ok) return { do: 'fail', code: code.error, reason: 'malformed' };
    return { do: 'end', code: code.value };
  }
}

const fragmentSizeMin = 1024;

function protocolError(reason: string): FrameAction {
  return { do: 'fail', code: closeCodes.protocolError, reason };
}

function assemble({ parts }: PartialMessage): Uint8Array {
  const [first] = parts;
  return parts.length === 1 && first !== undefined ? first : concatBytes(parts);
}
