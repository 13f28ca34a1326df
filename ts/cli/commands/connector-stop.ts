import { actionCommand } from '../connect/control.js';

export const command = actionCommand('stop', 'Stop a connector, so that its offsets can be reset', 'stopped connector');
