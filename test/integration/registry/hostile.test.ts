import { InvalidSchemaError } from '@millrace/protocol/schemas/source';
import { expect, test } from 'vitest';
import { formats } from '../../../ts/services/registry/candidate.js';
import { brokenRules, canonical } from '../../support/registry/formats.js';
import { type HostileCase, hostileCases } from '../../support/registry/hostile-schemas.js';

function outcomeOf({ type, schema, earlier }: HostileCase): string {
  try {
    return brokenRules(formats[type], canonical(formats[type], schema), earlier) || 'accepted';
  } catch (error) {
    if (!(error instanceof InvalidSchemaError)) throw error;
    return error.message;
  }
}

test.each(hostileCases)('$type with $name ends within the work budget: $outcome', (hostile) => {
  const outcome = outcomeOf(hostile);
  expect(outcome).toContain(hostile.outcome);
  expect(outcome.length).toBeLessThan(1000);
  expect(Object.keys(Object.prototype)).toEqual([]);
});
