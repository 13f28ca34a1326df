import { kafkaErrors } from '../../../wire/kafka/error-codes.js';
import { saslHandshake } from '../../../wire/kafka/schema/17-sasl-handshake.js';
import { apiHandler } from './handler.js';

/** Delegates the handshake to the listener's `Authentication`. */
export const saslHandshakeHandler = apiHandler(saslHandshake, ({ identity, close }, { mechanism }, respond, version) => {
  // Version 0 is followed by raw SASL tokens instead of Kafka requests, which is not supported.
  if (version === 0 && identity.principal === undefined)
    respond({ errorCode: kafkaErrors.UNSUPPORTED_VERSION.code, mechanisms: [] });
  else identity.applyStep((authentication) => authentication.handshake(mechanism), respond, close);
});
