import { kafkaErrors } from '../../wire/kafka/error-codes.js';
import { rejected } from './apis/outcome.js';
import type { Authentication } from './authentication.js';

/**
 * Authentication for a listener without security. Every client is ANONYMOUS from its first request. A client that attempts
 * SASL gets an error response with no mechanisms, instead of being disconnected repeatedly.
 */
export const noSecurity: Authentication = {
  principal: { name: 'ANONYMOUS' },
  handshake: () => ({ reply: { errorCode: kafkaErrors.ILLEGAL_SASL_STATE.code, mechanisms: [] }, next: noSecurity }),
  token: () => ({
    reply: { ...rejected('ILLEGAL_SASL_STATE', 'SASL is not enabled on this listener'), authBytes: new Uint8Array(0) },
    next: noSecurity,
  }),
};
