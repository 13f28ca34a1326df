import { latin1Bytes } from '@millrace/common/bytes';
import type { BytesView } from './generated/api.js';

/** The bytes of a key or value in the response of a search. */
export function bytesOfView({ text, encoding }: BytesView): Uint8Array | null {
  if (text === null) return null;
  return encoding === 'base64' ? latin1Bytes(atob(text)) : new TextEncoder().encode(text);
}
