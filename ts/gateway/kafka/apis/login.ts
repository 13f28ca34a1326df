// Handlers of the APIs for a SASL login.

import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import { saslAuthenticate, saslHandshake } from '@millrace/protocol/kafka/schema/login';
import { apiHandler, outcomeOf, rejected, succeeded } from './handler.js';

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

const authBytes = new Uint8Array(0);

/**
 * A bad OAUTHBEARER token fails at once, without the error challenge of RFC 7628. Every client understands that, whereas some
 * take the challenge for a success.
 */
export const saslAuthenticateHandler = apiHandler(saslAuthenticate, ({ identity, close }, request, respond) => {
  if (identity.sasl === undefined) {
    respond({ ...rejected('ILLEGAL_SASL_STATE', 'SASL is not enabled on this listener'), authBytes });
    return;
  }
  identity.sasl.token(request.authBytes, (outcome) => {
    if (outcome.kind === 'accepted') respond({ ...succeeded, authBytes: outcome.token, sessionLifetimeMs: outcome.lifetimeMs });
    else if (outcome.kind === 'unexpected') respond({ ...rejected('ILLEGAL_SASL_STATE', 'unexpected SASL token'), authBytes });
    // Clients give up after any error code here, but they retry after a disconnect.
    else if (outcome.failure.error === 'overloaded') respond(undefined, () => close(outcome.reason));
    else respond({ ...outcomeOf(outcome.failure), authBytes }, () => close(outcome.reason));
  });
});
