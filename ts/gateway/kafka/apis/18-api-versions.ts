import { apiVersions } from '../../../wire/kafka/schema/18-api-versions.js';
import { type ApiHandler, apiHandler } from './handler.js';

/** Creates the ApiVersions handler, which advertises the given APIs and itself. */
export function apiVersionsHandler(others: readonly ApiHandler[]): ApiHandler {
  const own: ApiHandler = apiHandler(apiVersions, (_context, _request, respond) => respond({ errorCode: 0, apiKeys }));
  const apiKeys = [...others, own]
    .map(
      ({
        api: {
          key: apiKey,
          advertised: [minVersion, maxVersion],
        },
      }) => ({ apiKey, minVersion, maxVersion }),
    )
    .sort((a, b) => a.apiKey - b.apiKey);
  return own;
}
