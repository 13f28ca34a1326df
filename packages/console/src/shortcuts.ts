import type { Route } from './route.js';

export type Action = (typeof table)[number]['action'];

interface Shortcut {
  readonly keys: readonly string[];
  readonly action: Action;
  readonly description: string;
  /** The view in which the shortcut applies. Undefined means everywhere. */
  readonly where?: 'topics' | 'topic' | 'records';
}

const table = [
  { keys: ['v'], action: 'overview', description: 'Go to the overview' },
  { keys: ['t'], action: 'topics', description: 'Go to topics' },
  { keys: ['o'], action: 'groups', description: 'Go to groups' },
  { keys: ['x'], action: 'transactions', description: 'Go to open transactions' },
  { keys: ['l'], action: 'cluster', description: 'Go to cluster status' },
  { keys: ['n'], action: 'node', description: 'Go to node status' },
  { keys: ['/'], action: 'find', description: 'Focus the filter' },
  { keys: ['c'], action: 'create', description: 'Create a topic', where: 'topics' },
  { keys: ['p'], action: 'produce', description: 'Produce a record', where: 'topic' },
  { keys: [' '], action: 'pause', description: 'Pause or resume', where: 'records' },
  { keys: ['e'], action: 'end', description: 'Jump to the newest records (live)', where: 'records' },
  { keys: ['b'], action: 'beginning', description: 'Jump to the beginning', where: 'records' },
  { keys: ['g'], action: 'jump', description: 'Jump to an offset or time', where: 'records' },
  { keys: ['j', 'ArrowDown'], action: 'next', description: 'Next record', where: 'records' },
  { keys: ['k', 'ArrowUp'], action: 'previous', description: 'Previous record', where: 'records' },
  { keys: ['d'], action: 'theme', description: 'Switch theme (dark, light, system)' },
  { keys: ['?'], action: 'shortcuts', description: 'Show keyboard shortcuts' },
] as const;

/** The shortcuts listed by `?`. Keys are `KeyboardEvent.key` values. */
export const shortcuts: readonly Shortcut[] = table;

/** A key press and the context needed to interpret it. */
export interface KeyPress {
  readonly key: string;
  readonly hasModifier: boolean;
  /** The focused element is a text field, or a control that handles this key itself. */
  readonly isHandledByFocus: boolean;
}

export function actionOf({ key, hasModifier, isHandledByFocus }: KeyPress, route: Route): Action | undefined {
  if (hasModifier || isHandledByFocus) return undefined;
  return shortcuts.find(({ keys, where }) => keys.includes(key) && isInScope(where, route))?.action;
}

function isInScope(where: Shortcut['where'], route: Route): boolean {
  if (where === undefined) return true;
  if (where === 'records') return route.view === 'topic' && route.tab === 'records';
  return route.view === where;
}
