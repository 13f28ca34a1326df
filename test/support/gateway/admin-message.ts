import type { ServerMessage } from '@millrace/protocol/proto/generated/messages';

/** The WebSocket message that calls an admin operation. */
export const adminMessage = (operation: string, request: unknown = {}) => ({
  admin: { operation, json: new TextEncoder().encode(JSON.stringify(request)) },
});

/** The JSON in the response to an `adminMessage`. Any other message is returned as it is. */
export const adminResponseOf = (message: ServerMessage): unknown =>
  message.body === 'admin' ? JSON.parse(new TextDecoder().decode(message.admin.json)) : message;
