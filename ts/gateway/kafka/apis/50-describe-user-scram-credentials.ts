import { mapLazily } from '@millrace/protocol/kafka/field';
import { describeUserScramCredentials } from '@millrace/protocol/kafka/schema/50-describe-user-scram-credentials';
import { scramMechanisms, type UserDescription } from '@millrace/protocol/security/credentials';
import { distinct } from './distinct.js';
import { apiHandler } from './handler.js';
import { rejected, succeeded } from './outcome.js';

export const describeUserScramCredentialsHandler = apiHandler(
  describeUserScramCredentials,
  function* ({ operations }, request, respond) {
    const { items: users, duplicates } = yield* distinct(request.users ?? [], ({ name }) => name);
    const describe = ({ name: user }: (typeof users)[number]) => {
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
      results: users.length === 0 ? operations.users.list().map(resultOf) : mapLazily(users, describe),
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
