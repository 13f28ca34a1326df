import type { Frame } from '../../frame.js';
import { frameHeader, opcodes } from '../frames.js';

/** Prepends the WebSocket frame header for an unfragmented binary message. */
export function withHeader({ parts, size }: Frame): readonly Uint8Array[] {
  return [frameHeader(opcodes.binary, size), ...parts];
}
