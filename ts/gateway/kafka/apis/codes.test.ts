import { errors } from '@millrace/protocol/errors';
import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import { expect, test } from 'vitest';
import { outcomeOf } from './handler.js';

test('a controller command that fails with not-leader maps to NOT_CONTROLLER', () => {
  const message = 'node 2 is asked';
  expect(outcomeOf({ error: 'not-leader', message })).toEqual({
    errorCode: kafkaErrors.NOT_CONTROLLER.code,
    errorMessage: message,
  });
  expect(outcomeOf({ error: 'topic-exists' })).toEqual({
    errorCode: kafkaErrors.TOPIC_ALREADY_EXISTS.code,
    errorMessage: errors['topic-exists'].text,
  });
});
