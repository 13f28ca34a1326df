import type { ClusterVersions } from '../../model/metadata-features.js';
import { clientOptions, jsonOption } from '../client/bootstrap.js';
import { withGateway } from '../client/client-session.js';
import { columns } from '../client/columns.js';
import { requestNode } from '../client/rest.js';
import { defineCommand } from '../command.js';

export const command = defineCommand({
  summary: "Show each node's release, and what an upgrade is still waiting for",
  example: 'millrace cluster versions',
  options: { ...jsonOption, ...clientOptions },
  run: ({ options }, terminal) =>
    withGateway(options, terminal, async (address) => {
      const response = await requestNode(address, { method: 'GET', path: '/api/v1/cluster/versions' });
      terminal.out(options.json ? `${JSON.stringify(response)}\n` : versionsPage(response as unknown as ClusterVersions));
      return 'done';
    }),
});

function versionsPage({ metadataVersion, nodes, unavailableFeatures }: ClusterVersions): string {
  const rows = nodes.map(({ nodeId, version, metadataVersionMax }) => [nodeId, version, metadataVersionMax]);
  const page = `${columns(['node', 'release', 'highest metadata version'], rows)}\nthe cluster uses metadata version ${metadataVersion}\n`;
  if (unavailableFeatures.length === 0) return page;
  const behind = nodes
    .filter(({ metadataVersionMax }) => metadataVersionMax <= metadataVersion)
    .map(({ nodeId }) => `node ${nodeId}`);
  return (
    `${page}to raise it, start the new release without --metadata-version-max on ${behind.join(', ')}\n` +
    `not available until then: ${unavailableFeatures.join(', ')}\n`
  );
}
