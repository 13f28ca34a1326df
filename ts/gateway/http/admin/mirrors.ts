import type { MirrorChange, MirrorService } from '@millrace/protocol/admin/mirror';
import { actions } from '@millrace/protocol/security/actions';
import { remoteService } from '../../../model/services.js';
import { ofVisibleTopics } from '../../authorization/web-rules.js';
import { type AdminContext, type AdminHandlers, audited, mapped } from './handler.js';

const service = ({ operations }: AdminContext) => remoteService<MirrorService>(operations.services, 'mirror');

function apply(context: AdminContext, mirror: string, change: MirrorChange) {
  const { action, ...options } = change;
  return audited(context.access, `${action}-mirror`, { mirror, ...options }, service(context).change(mirror, change));
}

export const mirrorHandlers = {
  listMirrors: (_, context) => mapped(service(context).list(), (mirrors) => ({ mirrors })),
  createMirror(request, context) {
    const { name, mode = 'link', source, topics } = request;
    const details = { mirror: name, mode, source: source.bootstrap, topics };
    return audited(context.access, 'create-mirror', details, service(context).create({ ...request, mode }));
  },
  describeMirror: ({ mirror }, context) =>
    mapped(service(context).status(mirror), (status) => ({
      ...status,
      partitions: ofVisibleTopics(context.access, status.partitions),
      problems: status.problems.filter(({ topic }) => topic === undefined || context.access.allows(actions.describeTopic(topic))),
    })),
  deleteMirror: ({ mirror }, context) => apply(context, mirror, { action: 'delete' }),
  pauseMirror: ({ mirror }, context) => apply(context, mirror, { action: 'pause' }),
  resumeMirror: ({ mirror, acceptLoss = false }, context) => apply(context, mirror, { action: 'resume', acceptLoss }),
  promoteMirror: ({ mirror, force = false }, context) => apply(context, mirror, { action: 'promote', force }),
} satisfies Partial<AdminHandlers>;
