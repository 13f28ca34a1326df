import { saslAuthenticate } from '@millrace/protocol/kafka/schema/36-sasl-authenticate';
import { apiHandler } from './handler.js';
import { outcomeOf, rejected, succeeded } from './outcome.js';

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
