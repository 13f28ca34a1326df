// JSON Schemas of the registry's bodies, for /openapi.json.

import { schemaTypes } from '../../../model/schema-registry.js';
import { arrayOf, integer, objectOf, string } from '../schemas.js';

export const boolean = { type: 'boolean' };

export const schemaShape = objectOf({
  subject: string,
  version: integer,
  id: integer,
  guid: string,
  schemaType: { enum: schemaTypes },
  schema: string,
  references: arrayOf(objectOf({ name: string, subject: string, version: integer })),
  metadata: objectOf({}),
  ruleSet: objectOf({}),
  deleted: boolean,
});
