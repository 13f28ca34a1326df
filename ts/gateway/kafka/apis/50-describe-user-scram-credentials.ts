import { scramMechanisms, type UserDescription } from '../../../model/security/users.js';
import { describeUserScramCredentials } from '../../../wire/kafka/schema/50-describe-user-scram-credentials.js';
import { apiHandler } from './handler.js';
import { findDuplicates, rejected, succeeded } from './outcome.js';

export const describeUserScramCredentialsHandler = apiHandler(
  describeUserScramCredentials,
  ({ operations }, request, respond) => {
    const names = (request.users ?? []).map(({ name }) => name);
    const duplicates = findDuplicates(names);
    const describe = (user: string) => {
      if (duplicates.has(user)) {
        const message = 'Cannot describe SCRAM credentials for the same user twice in a single request';
        return { user, ...rejected('DUPLICATE_RESOURCE', message), credentialInfos: [] };
      }
      const found = operations.users.describe(user);
      const message = 'Attempt to describe a user credential that does not exist';
      return found === undefined ? { user, ...rejected('RESOURCE_NOT_FOUND', message), credentialInfos: [] } : resultOf(found);
    };
    respond({
      ...succeeded,
      results: names.length === 0 ? operations.users.list().map(resultOf) : [...new Set(names)].map(describe),
    });
  },
);

function resultOf({ name, credentials }: UserDescription) {
  const credentialInfos = credentials.map(({ mechanism, iterations }) => ({
    mechanism: scramMechanisms.indexOf(mechanism) + 1,
    iterations,
  }));
  return { user: name, ...succeeded, credentialInfos };
}
