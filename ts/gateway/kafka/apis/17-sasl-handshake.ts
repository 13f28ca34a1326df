import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import { saslHandshake } from '@millrace/protocol/kafka/schema/17-sasl-handshake';
import { apiHandler } from './handler.js';

/** On a listener without SASL, the client gets an error with no mechanisms, instead of being disconnected repeatedly. */
export const saslHandshakeHandler = apiHandler(saslHandshake, ({ identity, close }, { mechanism }, respond, version) => {
  const outcome = identity.sasl?.handshake(mechanism, version === 0);
  if (outcome?.kind === 'accepted') respond({ errorCode: 0, mechanisms: outcome.mechanisms });
  else if (outcome?.kind === 'unsupported')
    respond({ errorCode: kafkaErrors.UNSUPPORTED_SASL_MECHANISM.code, mechanisms: outcome.mechanisms }, () =>
      close(outcome.reason),
    );
  else respond({ errorCode: kafkaErrors.ILLEGAL_SASL_STATE.code, mechanisms: [] });
});
