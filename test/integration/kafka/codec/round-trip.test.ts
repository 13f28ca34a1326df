import { apis } from '@millrace/protocol/kafka/apis';
import { Reader } from '@millrace/protocol/kafka/reader';
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { withDefaults } from '../../../support/kafka/kafka-json.js';
import { encoded, versionsOf } from '../../../support/kafka/messages.js';
import { randomValue } from '../../../support/kafka/random-values.js';
import { randomRuns } from '../../../support/random-runs.js';

describe.each(apis.map((api) => [api.name, api] as const))('%s', (_, api) => {
  test.each(versionsOf(api).map((versioned) => [versioned.title, versioned] as const))(
    '%s round-trips random values',
    async (_title, versioned) => {
      const { message, version } = versioned;
      const property = fc.property(randomValue(message.fields, version), (value) => {
        const reader = new Reader(encoded(versioned, value));
        expect(message.decode(version, reader)).toEqual(withDefaults(message.fields, value));
        expect(reader.remaining).toBe(0);
      });
      await fc.assert(property, { numRuns: randomRuns(7) });
    },
  );
});
