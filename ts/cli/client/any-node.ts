import { setTimeout as sleep } from 'node:timers/promises';
import { AuthenticationError, AuthorizationError, MillraceError } from '@millrace/client';
import type { GatewayAddress } from './bootstrap.js';
import { type RestRequest, requestNode } from './rest.js';

const retryDelayMs = 500;
const roundsMax = 60;

/** For a command that follows long work: repeats a GET on each address in turn, through restarts and elections of up to 30 s. */
export async function requestAnyNode(addresses: readonly GatewayAddress[], request: RestRequest & { readonly method: 'GET' }) {
  let lastError: unknown;
  for (let round = 0; round < roundsMax; round++) {
    for (const address of addresses) {
      try {
        return await requestNode(address, request);
      } catch (error) {
        const isDenied = error instanceof AuthenticationError || error instanceof AuthorizationError;
        if (isDenied || !(error instanceof MillraceError)) throw error;
        lastError = error;
      }
    }
    await sleep(retryDelayMs);
  }
  throw lastError;
}
