import type { TopicId } from '@millrace/protocol/ids';
import type { LocalLogs } from '../../model/tiering.js';
import { decompressRecords } from '../../native/codec.js';
import { copierOf } from '../../native/copy.js';
import type { StartService } from '../../services/service.js';
import { TierService } from '../../services/tiering/service.js';
import type { ServiceStart } from './messages.js';
import { openTierLink } from './tier-link.js';

/** The limit that validation applies to produced batches. */
const recordsSizeMax = 64 * 2 ** 20;

/** Connects the tier service to the node's shards. Runs on the service's thread. Gateways do not call this service. */
export function tierStarter(ports: ServiceStart['shards'], deletedTopics: ReadonlySet<TopicId>): StartService {
  return (context) => {
    const service: TierService = new TierService(context, {
      shards: ports.map((port) => openTierLink<LocalLogs>(port, () => service)),
      isDeleted: (topicId) => deletedTopics.has(topicId),
      copy: copierOf(() => undefined),
      decompress: (batch) => {
        const records = decompressRecords(batch, recordsSizeMax);
        return records.ok ? records.value : undefined;
      },
    });
    return {};
  };
}
