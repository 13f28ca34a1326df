import type { ClusterCommands } from '../../../ts/cluster/node/admin-commands.js';
import { loginOperations } from '../../../ts/gateway/operations/login.js';
import type { ClusterWatch, SystemClock } from '../../../ts/model/ports.js';
import { noAuditLog } from '../../../ts/model/security/audit.js';
import { defaultLoginSettings } from './settings.js';

const none = () => undefined;

/** The login operations with default settings, and without logs or metrics. */
export function quietLoginOperations(cluster: ClusterWatch, commands: ClusterCommands, clock: SystemClock) {
  const count = { login: none, sessionEnded: none, keySetFailed: none };
  return loginOperations(
    { ...defaultLoginSettings, passwordLengthMin: 1 },
    {
      cluster,
      commands,
      clock,
      audit: noAuditLog,
      log: { debug: none, info: none },
      count,
    },
  );
}
