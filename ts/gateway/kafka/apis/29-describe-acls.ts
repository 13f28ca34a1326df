import { describeAcls } from '../../../wire/kafka/schema/29-describe-acls.js';
import { apiHandler } from './handler.js';
import { rejected } from './outcome.js';

/**
 * The response of a Kafka broker without an authorizer. Tools treat it as "no ACLs", whereas an unsupported API would make
 * them fail.
 */
export const noAcls = rejected('SECURITY_DISABLED', 'No Authorizer is configured on the broker.');

export const describeAclsHandler = apiHandler(describeAcls, (_context, _request, respond) => {
  respond({ ...noAcls, resources: [] });
});
