import { createAcls } from '../../../wire/kafka/schema/30-create-acls.js';
import { noAcls } from './29-describe-acls.js';
import { apiHandler } from './handler.js';

export const createAclsHandler = apiHandler(createAcls, (_context, { creations }, respond) => {
  respond({ results: creations.map(() => noAcls) });
});
