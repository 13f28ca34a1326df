// Makes a client process use the SDK of a given checkout. The process preloads this file, with the checkout in its URL.

import { registerHooks } from 'node:module';
import { pathToFileURL } from 'node:url';

/** Returns the options of Node with which `@millrace/client` is that of `checkout`. */
export const sdkOf = (checkout: string) => ['--import', `${import.meta.url}?${new URLSearchParams({ checkout })}`];

const checkout = new URL(import.meta.url).searchParams.get('checkout');
if (checkout !== null) {
  const parentURL = pathToFileURL(`${checkout}/`).href;
  registerHooks({
    resolve: (name, context, next) => next(name, name === '@millrace/client' ? { ...context, parentURL } : context),
  });
}
