import { api } from '../api.js';
import { int8, int16, int32, lazyRows, rows, string } from '../field.js';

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
