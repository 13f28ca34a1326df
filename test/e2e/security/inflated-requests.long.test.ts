import { defaultSettings } from '../../../ts/gateway/settings.js';
import { testInflatedRequests } from './inflated-requests.js';

testInflatedRequests({ elementsMax: defaultSettings.requests.elementsMax, isComplete: true });
