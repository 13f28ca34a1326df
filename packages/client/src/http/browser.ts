import { invalidArgument } from '../core/errors.js';
import { type HttpOptions, type Send, sendWith } from './client.js';

/** `method` names the caller in an error message. */
export function browserSender(method: string, { ssl }: HttpOptions): Send {
  if (typeof ssl === 'object') throw invalidArgument(`${method}: a browser uses its own certificates; set ssl to true`);
  return sendWith(fetch);
}
