import type { Command } from './command.js';

interface CommandEntry {
  /** The command name, one or two words such as "doctor" or "log verify". Its file has the same name, joined with a dash. */
  readonly commandName: string;
  /** Commands are loaded on demand, so that unused ones do not slow down a node's cold start. */
  load(): Promise<{ command: Command }>;
}

/** All commands, in the order that `millrace --help` lists them. */
export const registry: readonly CommandEntry[] = [
  { commandName: 'start', load: () => import('./commands/start.js') },
  { commandName: 'init', load: () => import('./commands/init.js') },
  { commandName: 'certificate renew', load: () => import('./commands/certificate-renew.js') },
  { commandName: 'topic create', load: () => import('./commands/topic-create.js') },
  { commandName: 'topic list', load: () => import('./commands/topic-list.js') },
  { commandName: 'topic describe', load: () => import('./commands/topic-describe.js') },
  { commandName: 'topic alter', load: () => import('./commands/topic-alter.js') },
  { commandName: 'topic delete', load: () => import('./commands/topic-delete.js') },
  { commandName: 'produce', load: () => import('./commands/produce.js') },
  { commandName: 'consume', load: () => import('./commands/consume.js') },
  { commandName: 'table', load: () => import('./commands/table.js') },
  { commandName: 'group list', load: () => import('./commands/group-list.js') },
  { commandName: 'group describe', load: () => import('./commands/group-describe.js') },
  { commandName: 'group alter', load: () => import('./commands/group-alter.js') },
  { commandName: 'group reset', load: () => import('./commands/group-reset.js') },
  { commandName: 'group delete', load: () => import('./commands/group-delete.js') },
  { commandName: 'txn list', load: () => import('./commands/txn-list.js') },
  { commandName: 'txn describe', load: () => import('./commands/txn-describe.js') },
  { commandName: 'txn abort', load: () => import('./commands/txn-abort.js') },
  { commandName: 'streams reset', load: () => import('./commands/streams-reset.js') },
  { commandName: 'user create', load: () => import('./commands/user-create.js') },
  { commandName: 'user list', load: () => import('./commands/user-list.js') },
  { commandName: 'user set-password', load: () => import('./commands/user-set-password.js') },
  { commandName: 'user delete', load: () => import('./commands/user-delete.js') },
  { commandName: 'acl create', load: () => import('./commands/acl-create.js') },
  { commandName: 'acl list', load: () => import('./commands/acl-list.js') },
  { commandName: 'acl explain', load: () => import('./commands/acl-explain.js') },
  { commandName: 'acl delete', load: () => import('./commands/acl-delete.js') },
  { commandName: 'token create', load: () => import('./commands/token-create.js') },
  { commandName: 'token revoke', load: () => import('./commands/token-revoke.js') },
  { commandName: 'quota set', load: () => import('./commands/quota-set.js') },
  { commandName: 'quota list', load: () => import('./commands/quota-list.js') },
  { commandName: 'cluster status', load: () => import('./commands/cluster-status.js') },
  { commandName: 'cluster versions', load: () => import('./commands/cluster-versions.js') },
  { commandName: 'cluster elect-leaders', load: () => import('./commands/cluster-elect-leaders.js') },
  { commandName: 'cluster rebalance', load: () => import('./commands/cluster-rebalance.js') },
  { commandName: 'cluster drain', load: () => import('./commands/cluster-drain.js') },
  { commandName: 'cluster remove', load: () => import('./commands/cluster-remove.js') },
  { commandName: 'cluster recover', load: () => import('./commands/cluster-recover.js') },
  { commandName: 'cluster connections', load: () => import('./commands/cluster-connections.js') },
  { commandName: 'cluster log-level', load: () => import('./commands/cluster-log-level.js') },
  { commandName: 'doctor', load: () => import('./commands/doctor.js') },
  { commandName: 'tune', load: () => import('./commands/tune.js') },
  { commandName: 'log append', load: () => import('./commands/log-append.js') },
  { commandName: 'log dump', load: () => import('./commands/log-dump.js') },
  { commandName: 'log verify', load: () => import('./commands/log-verify.js') },
  { commandName: 'bench', load: () => import('./commands/bench.js') },
  { commandName: 'bench compare', load: () => import('./commands/bench-compare.js') },
  { commandName: 'bench report', load: () => import('./commands/bench-report.js') },
  { commandName: 'bench save-baseline', load: () => import('./commands/bench-save-baseline.js') },
];
