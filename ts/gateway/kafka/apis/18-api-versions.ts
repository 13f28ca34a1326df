import { apiVersions } from '@millrace/protocol/kafka/schema/18-api-versions';
import { metadataVersions } from '../../../model/cluster.js';
import type { ClusterView } from '../../../model/ports.js';
import { type ApiHandler, apiHandler } from './handler.js';

/** Creates the ApiVersions handler, which advertises the given APIs and itself. */
export function apiVersionsHandler(others: readonly ApiHandler[]): ApiHandler {
  const own: ApiHandler = apiHandler(apiVersions, ({ operations }, _request, respond) =>
    respond({ errorCode: 0, apiKeys, ...featuresOf(operations.routing.view) }),
  );
  const apiKeys = [...others, own]
    .map(({ api: { key, advertised } }) => ({ apiKey: key, minVersion: advertised[0], maxVersion: advertised[1] }))
    .sort((a, b) => a.apiKey - b.apiKey);
  return own;
}

/** Not Kafka's `metadata.version`, because tools would read its level as a Kafka release. */
const metadataFeature = 'millrace.metadata.version';
/** Kafka's features, at levels that cannot be changed here. */
const fixedFeatures = Object.entries({
  // Consumer groups (KIP-848).
  'group.version': 1,
  // Share groups (KIP-932).
  'share.version': 1,
  // Level 2 tells clients to use the flow of KIP-890.
  'transaction.version': 2,
});

function featuresOf({ metadataVersion }: ClusterView) {
  return {
    supportedFeatures: [
      { name: metadataFeature, minVersion: metadataVersions.min, maxVersion: metadataVersions.max },
      ...fixedFeatures.map(([name, level]) => ({ name, minVersion: level, maxVersion: level })),
    ],
    // Clients keep the features with the highest epoch, and the version only ever increases.
    finalizedFeaturesEpoch: metadataVersion,
    finalizedFeatures: [
      { name: metadataFeature, minVersionLevel: metadataVersion, maxVersionLevel: metadataVersion },
      ...fixedFeatures.map(([name, level]) => ({ name, minVersionLevel: level, maxVersionLevel: level })),
    ],
  };
}
