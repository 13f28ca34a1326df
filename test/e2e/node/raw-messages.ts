// Sends WebSocket messages and returns the exact bytes of the responses.

import type { ClientMessage } from '@millrace/protocol/proto/generated/messages';
import { type Draft, encodeClientMessage } from '@millrace/protocol/proto/messages';
import { frame, type RawWebSocket } from '../../support/gateway/raw-websocket.js';

export type Message = Draft<ClientMessage>;

export const binary = 0x82;

/** Waits for the next `count` frames and returns their bytes. */
export async function next(socket: RawWebSocket, count = 1): Promise<readonly Buffer[]> {
  await socket.until(() => socket.frames.length >= count || socket.isEnded);
  return socket.frames.splice(0, count).map(({ head, content }) => Buffer.concat([Buffer.of(head), content]));
}

export async function exchange(socket: RawWebSocket, ...messages: readonly Message[]): Promise<readonly Buffer[]> {
  socket.send(...messages.map((message) => frame(binary, encodeClientMessage(message))));
  return next(socket, messages.length);
}

type Entries = readonly (readonly [topic: string, partition: number, batch: Uint8Array])[];

export function produceMessage(
  entries: Entries,
  fields: Draft<Extract<ClientMessage, { body: 'produce' }>['produce']> = {},
  requestId = 7,
): Message {
  return {
    requestId,
    produce: { ...fields, entries: entries.map(([topic, partition, batch]) => ({ topic, partition, batch })) },
  };
}
