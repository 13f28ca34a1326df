import { Dialog } from '../parts/dialog.js';
import { shortcuts } from '../shortcuts.js';
import { useConsole } from './context.js';

const keyTexts: Readonly<Record<string, string>> = { ' ': 'Space', ArrowDown: '↓', ArrowUp: '↑' };
const scopeLabels = { topics: 'in the topic list', topic: 'in a topic', records: 'in the Records tab' } as const;

export function Shortcuts() {
  const app = useConsole();
  return (
    <Dialog title="Keyboard shortcuts" onClose={() => app.close()}>
      <table aria-label="Keyboard shortcuts">
        <tbody>
          {shortcuts.map(({ keys, description, where }) => (
            <tr key={description}>
              <th scope="row" class="keys">
                {keys.map((key) => (
                  <kbd key={key}>{keyTexts[key] ?? key}</kbd>
                ))}
              </th>
              <td>
                {description}
                {where !== undefined && <small> {scopeLabels[where]}</small>}
              </td>
            </tr>
          ))}
          <tr>
            <th scope="row" class="keys">
              <kbd>Esc</kbd>
            </th>
            <td>Close the open dialog or panel</td>
          </tr>
        </tbody>
      </table>
    </Dialog>
  );
}
