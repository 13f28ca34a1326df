// The APIs for users' SCRAM credentials.

import { api } from '../api.js';
import { bytes, int8, int16, int32, lazyRows, rows, string } from '../field.js';

// DescribeUserScramCredentials lists the mechanisms and iteration counts of users. No names, or null, means all users.

export const describeUserScramCredentials = api({
  key: 50,
  name: 'DescribeUserScramCredentials',
  served: [0, 0],
  flexibleFrom: 0,
  request: { users: rows({ name: string }).nullable() },
  response: {
    throttleTimeMs: int32.default(0),
    errorCode: int16,
    errorMessage: string.nullable(),
    results: lazyRows({
      user: string,
      errorCode: int16,
      errorMessage: string.nullable(),
      credentialInfos: rows({ mechanism: int8, iterations: int32 }),
    }),
  },
});

// AlterUserScramCredentials sets and deletes the SCRAM credentials of users. The client hashes the password.

export const alterUserScramCredentials = api({
  key: 51,
  name: 'AlterUserScramCredentials',
  served: [0, 0],
  flexibleFrom: 0,
  request: {
    deletions: rows({ name: string, mechanism: int8 }),
    upsertions: rows({ name: string, mechanism: int8, iterations: int32, salt: bytes, saltedPassword: bytes }),
  },
  response: {
    throttleTimeMs: int32.default(0),
    results: lazyRows({ user: string, errorCode: int16, errorMessage: string.nullable() }),
  },
});
