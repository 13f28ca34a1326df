import { saslAuthenticate } from '../../../wire/kafka/schema/36-sasl-authenticate.js';
import { apiHandler } from './handler.js';

/** Delegates the token to the listener's `Authentication`. */
export const saslAuthenticateHandler = apiHandler(saslAuthenticate, ({ identity, close }, { authBytes }, respond) => {
  identity.applyStep((authentication) => authentication.token(authBytes), respond, close);
});
