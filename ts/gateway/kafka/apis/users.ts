// Handlers of the APIs for users' SCRAM credentials.

import { failed, ok, type Result } from '@millrace/common/result';
import { isEndOfStep } from '@millrace/common/stepwise';
import { type Decoded, mapLazily } from '@millrace/protocol/kafka/field';
import { alterUserScramCredentials, describeUserScramCredentials } from '@millrace/protocol/kafka/schema/users';
import { scramKeySizes, scramMechanisms, type UserDescription } from '@millrace/protocol/security/credentials';
import { principalNameError, type UserChange, userFailure, usersMax } from '../../../model/security/users.js';
import { credentialOf } from '../../../security/scram-keys.js';
import { distinct } from './distinct.js';
import { apiHandler, type Outcome, outcomeOf, rejected, succeeded } from './handler.js';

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

type Request = Decoded<(typeof alterUserScramCredentials)['request']['fields']>;
type Alteration = Request['deletions'][number] | Request['upsertions'][number];

/** As in Kafka, a request may name each user only once, even for different mechanisms. */
export const alterUserScramCredentialsHandler = apiHandler(
  alterUserScramCredentials,
  function* (context, { deletions, upsertions }, respond) {
    const { operations, access } = context;
    const alterations = [...deletions, ...upsertions];
    const { items: users, duplicates } = yield* distinct(alterations, ({ name }) => name);
    const outcomes = new Map<string, Outcome>();
    const changes: UserChange[] = [];
    for (const [index, alteration] of alterations.entries()) {
      const change = duplicates.has(alteration.name) ? duplicate : index < usersMax ? changeOf(alteration) : tooMany;
      outcomes.set(alteration.name, change.ok ? succeeded : change.error);
      if (change.ok) changes.push(change.value);
      if (isEndOfStep()) yield;
    }
    return operations.users.alter(access.requester, changes).then((results) => {
      for (const [index, { name }] of changes.entries()) {
        const result = results[index];
        if (result?.ok === false) outcomes.set(name, outcomeOf(result.error));
      }
      respond({ results: mapLazily(users, ({ name }) => ({ user: name, ...(outcomes.get(name) as Outcome) })) });
    });
  },
);

const duplicate = failed(rejected('DUPLICATE_RESOURCE', 'A user credential cannot be altered twice in the same request'));
const tooMany = failed(rejected('INVALID_REQUEST', `A request may alter at most ${usersMax} users`));

function changeOf(alteration: Alteration): Result<UserChange, Outcome> {
  const { name } = alteration;
  const nameError = principalNameError(name);
  if (nameError !== undefined) return failed(rejected('UNACCEPTABLE_CREDENTIAL', nameError));
  const mechanism = scramMechanisms[alteration.mechanism - 1];
  if (mechanism === undefined) return failed(rejected('UNSUPPORTED_SASL_MECHANISM', 'Unknown SCRAM mechanism'));
  if (!('salt' in alteration)) return ok({ kind: 'delete', name, mechanism });
  const { salt, saltedPassword, iterations } = alteration;
  const size = scramKeySizes[mechanism];
  if (saltedPassword.length !== size)
    return failed(rejected('UNACCEPTABLE_CREDENTIAL', `${mechanism} needs a salted password of ${size} bytes`));
  const credentials = { [mechanism]: credentialOf(mechanism, saltedPassword, Buffer.from(salt).toString('base64'), iterations) };
  const failure = userFailure(name, credentials);
  return failure === undefined ? ok({ kind: 'merge', name, credentials }) : failed(outcomeOf(failure));
}
