import { failed, ok } from '@millrace/common/result';
import { alterConfigs } from '@millrace/protocol/kafka/schema/33-alter-configs';
import { alterResources } from './alter-resource.js';
import { apiHandler } from './handler.js';
import { rejected } from './outcome.js';

/** Replaces a resource's configs. Configs that the request omits are reset to their defaults. */
export const alterConfigsHandler = apiHandler(alterConfigs, function* (context, request, respond) {
  const altered = yield* alterResources(context, request, ({ configs }) => {
    const empty = configs.find(({ value }) => value === null);
    if (empty !== undefined)
      return failed(rejected('INVALID_REQUEST', `Null value not supported for: ${empty.name.slice(0, 250)}`));
    return ok({
      set: Object.fromEntries(configs.map(({ name, value }) => [name, value ?? ''])),
      reset: [],
      resetsOthers: true,
    });
  });
  return altered.then((responses) => respond({ responses }));
});
