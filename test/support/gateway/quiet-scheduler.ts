import { RequestScheduler, type RequestSettings, type SchedulerPorts } from '../../../ts/gateway/requests/scheduler.js';
import type { Authorizer } from '../../../ts/model/security/authorizer.js';
import { defaultSettings } from './settings.js';

const noop = () => undefined;
const raise = (error: unknown) => {
  throw error;
};

/** A scheduler without security that rethrows a request's exception, so that the test fails. */
export function quietScheduler(
  ports: Pick<SchedulerPorts, 'cluster' | 'clock'> & Partial<SchedulerPorts>,
  settings: Partial<RequestSettings> = {},
): RequestScheduler {
  const defaults = {
    authorizer: { isEnforced: false, allows: () => true } as unknown as Authorizer,
    nextIteration: setImmediate,
    log: { debug: noop, info: noop, error: ({ error }: { readonly error?: unknown }) => raise(error) },
    count: { decoded: noop, yielded: noop, budgetFull: noop, limited: noop },
    onFault: raise,
  };
  return new RequestScheduler({ ...defaultSettings.requests, ...settings }, { ...defaults, ...ports });
}
