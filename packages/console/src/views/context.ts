import { createContext } from 'preact';
import { useContext, useEffect } from 'preact/hooks';
import type { Console } from '../live/console.js';
import type { Action } from '../shortcuts.js';

export const ConsoleContext = createContext<Console | undefined>(undefined);

export function useConsole(): Console {
  const app = useContext(ConsoleContext);
  if (app === undefined) throw new Error('useConsole must be called inside a ConsoleContext provider');
  return app;
}

/** Registers the shortcut actions that a view handles while it is mounted. */
export function useActions(actions: Partial<Readonly<Record<Action, () => void>>>): void {
  const app = useConsole();
  useEffect(() =>
    app.addActionHandler((action) => {
      const handler = actions[action];
      handler?.();
      return handler !== undefined;
    }),
  );
}
