import { deleteAcls } from '../../../wire/kafka/schema/31-delete-acls.js';
import { noAcls } from './29-describe-acls.js';
import { apiHandler } from './handler.js';

export const deleteAclsHandler = apiHandler(deleteAcls, (_context, { filters }, respond) => {
  respond({ filterResults: filters.map(() => ({ ...noAcls, matchingAcls: [] })) });
});
