import { api } from '../api.js';
import { int16, list, string } from '../field.js';

// SaslHandshake selects the SASL mechanism. It is never flexible, because old clients negotiate its version incorrectly.
//
//   0  followed by raw SASL tokens, outside the Kafka protocol
//   1  followed by SaslAuthenticate requests

export const saslHandshake = api({
  key: 17,
  name: 'SaslHandshake',
  served: [0, 1],
  request: { mechanism: string },
  response: { errorCode: int16, mechanisms: list(string) },
});
