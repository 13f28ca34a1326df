import { quotasOfWire, wireQuotas } from '@millrace/protocol/proto/quotas';
import type { MessageHandler } from './handler.js';

export const listQuotas: MessageHandler<'listQuotas'> = (context, requestId, _body, access) => {
  const listed = context.operations.quotas.listWithDefaults(access);
  if (listed.ok) context.respond(requestId, { listQuotas: { entities: listed.value.map(wireQuotas) } });
  else context.fail(requestId, listed.error);
};

export const setQuotas: MessageHandler<'setQuotas'> = async (context, requestId, { quotas }, access) => {
  const [failure] = await context.operations.quotas.alter(access, [quotas ? quotasOfWire(quotas) : { entity: {}, values: {} }]);
  if (failure === undefined) context.respond(requestId, { setQuotas: {} });
  else context.fail(requestId, failure);
};
