import { actionCommand } from '../connect/control.js';

export const command = actionCommand('pause', "Pause a connector's tasks", 'paused connector');
