import { api } from '../api.js';
import { bytes, int16, int64, string } from '../field.js';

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
