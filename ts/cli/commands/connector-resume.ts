import { actionCommand } from '../connect/control.js';

export const command = actionCommand('resume', 'Resume a paused or stopped connector', 'resumed connector');
