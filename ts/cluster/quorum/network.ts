// The network as the control plane sees it. ts/broker supplies TCP, and simulations supply their own.

import type { Result } from '@millrace/common/result';
import type { FrameStreamEvents } from '../../rpc/peer/frame-stream.js';
import type { HandshakeFailure } from '../../rpc/peer/handshake.js';
import type { Hello, Welcome } from '../../rpc/peer/hello.js';

/** An ordered stream of frames to one other node. */
export interface Channel {
  /** Sends the parts as one frame. */
  send(...parts: readonly Uint8Array[]): void;
  close(reason: string): void;
}

/** Starts delivering a connection's events. Its receiver must call it exactly once, at once. */
export type OpenChannel = (events: FrameStreamEvents) => Channel;

export interface ControlNetwork {
  dial(
    address: string,
    hello: Omit<Hello, 'versions'>,
    done: (result: Result<{ readonly open: OpenChannel; readonly welcome: Welcome }, HandshakeFailure>) => void,
  ): void;
}

/**
 * The control plane's unit of time. Failure detection counts ticks and never replays missed ones, so a node that was
 * itself paused does not conclude that the others have failed.
 */
export const tickMs = 100;

export function ticksIn(durationMs: number): number {
  return Math.ceil(durationMs / tickMs);
}
