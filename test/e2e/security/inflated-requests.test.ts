import { testInflatedRequests } from './inflated-requests.js';

testInflatedRequests({ elementsMax: 1500, isComplete: false });
