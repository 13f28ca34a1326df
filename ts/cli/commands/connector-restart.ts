import { actionCommand } from '../connect/control.js';

export const command = actionCommand('restart', "Restart a connector's tasks", 'restarted connector');
