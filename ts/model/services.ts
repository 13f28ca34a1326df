import { failed, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { methodProxy } from './method-proxy.js';

/** The features that run on a worker thread of their own in every node. See docs/internals/services.md. */
export type ServiceName = 'registry' | 'mirror' | 'backup' | 'tier' | 'scheduler';

/**
 * A service's methods as a gateway calls them. A call fails if the method throws, or if the service is overloaded or restarts.
 */
export type RemoteService<Api> = {
  readonly [Method in keyof Api]: Api[Method] extends (...args: infer Args) => infer Value
    ? (...args: Args) => Promise<Result<Awaited<Value>, Failure>>
    : never;
};

export interface ServiceCaller {
  /** Starts the service if it is not running. Arguments and results are copied between threads with `structuredClone`. */
  call(service: ServiceName, method: string, args: readonly unknown[]): Promise<Result<unknown, Failure>>;
}

/** A call to a service of any node. Between nodes, the arguments and the result are JSON. */
export interface ServiceCall {
  readonly service: ServiceName;
  readonly method: string;
  readonly args: readonly unknown[];
}

/** For a gateway that runs outside a node. */
export const noServices: ServiceCaller = {
  call: async (service) => failed({ error: 'unsupported-version', message: `this gateway has no ${service} service` }),
};

/** Returns a typed handle to a service. `Api` is the interface that the service implements. */
export function remoteService<Api>(caller: ServiceCaller, service: ServiceName): RemoteService<Api> {
  return methodProxy((method, args) => caller.call(service, method, args));
}
