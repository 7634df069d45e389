// Sends a trace with jaeger-client, and prints its ID. The argument is the reporter's configuration.
import jaeger from "jaeger-client";

// Without the remote sampler, which would poll an agent.
const tracer = jaeger.initTracer(
  { serviceName: "cart", sampler: { type: "const", param: 1 }, reporter: JSON.parse(process.argv[2]) },
  { tags: { region: "south" } },
);
const root = tracer.startSpan("add", { tags: { "span.kind": "server" } });
const child = tracer.startSpan("store", {
  childOf: root,
  tags: { error: true, ratio: 0.25, payload: Buffer.from([0, 255]) },
});
child.log({ event: "retry", cause: "timeout" });
child.finish();
root.finish();
tracer.startSpan("audit", { references: [{ type: () => "follows_from", referencedContext: () => root.context() }] }).finish();
tracer.close(() => console.log(root.context().toTraceId()));
