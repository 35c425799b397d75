// Forwards the trace context of each HTTP request to the sidecar, so that one order is one trace. Import this file first.

import { context, propagation } from "@opentelemetry/api";
import { AsyncLocalStorageContextManager } from "@opentelemetry/context-async-hooks";
import { W3CTraceContextPropagator } from "@opentelemetry/core";
import { HttpInstrumentation } from "@opentelemetry/instrumentation-http";

const hasSidecar = process.env.APP_PORT || process.env.DAPR_HTTP_PORT;
if (!hasSidecar) throw new Error("This app has no sidecar: start with dapr run -f .");

context.setGlobalContextManager(new AsyncLocalStorageContextManager());
propagation.setGlobalPropagator(new W3CTraceContextPropagator());
new HttpInstrumentation().enable();
