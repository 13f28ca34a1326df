// The APIs for a SASL login.

import { api } from '../api.js';
import { bytes, int16, int64, list, string } from '../field.js';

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

// SaslAuthenticate carries one token of the mechanism selected by SaslHandshake.
//
//   1  the session lifetime, after which the client must re-authenticate
//   2  flexible

export const saslAuthenticate = api({
  key: 36,
  name: 'SaslAuthenticate',
  served: [0, 2],
  flexibleFrom: 2,
  request: { authBytes: bytes },
  response: {
    errorCode: int16,
    errorMessage: string.nullable(),
    authBytes: bytes,
    sessionLifetimeMs: int64.since(1).ignorable(),
  },
});
