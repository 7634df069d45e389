"""Turns endpoints and faults into traces. The same seed gives the same traces, apart from their IDs and times."""

from __future__ import annotations

import collections
import dataclasses
import random
from collections.abc import Iterator, Sequence

from faults import BACKGROUND_EXCEPTIONS, DEADLINE, NEW_VERSION, Effect, ExceptionTemplate, Fault
from otlp import CLIENT, CONSUMER, INTERNAL, PRODUCER, SERVER, Attributes, Span, encode_resource
from topology import CacheLookup, Call, Endpoint, ExternalCall, Operation, Publish, Query, Step, Work

MINUTE = 60_000
CUSTOMERS = 3000
REGIONS = ("eu-west-1", "us-east-1")
PODS = 6
HOSTS = 12
# A request passes about four services, so 0.1 % of the requests fail.
BACKGROUND_ERROR_RATE = 0.00025
ATTEMPTS = 3
OLD_CONVENTIONS = {
    "http.request.method": "http.method",
    "http.response.status_code": "http.status_code",
    "url.full": "http.url",
    "server.address": "net.peer.name",
    "db.system.name": "db.system",
    "db.namespace": "db.name",
    "db.query.text": "db.statement",
    "db.operation.name": "db.operation",
    "messaging.operation.type": "messaging.operation",
}


@dataclasses.dataclass
class Pod:
    service: str
    attributes: Attributes
    resource: bytes
    has_old_conventions: bool


@dataclasses.dataclass
class Request:
    start: float
    attributes: Attributes
    region: int
    spans: list[Span] = dataclasses.field(default_factory=list)


def name_pod(service: str, index: int, is_new: bool = False) -> str:
    return f"{service}-{'6f8b4' if is_new else '7d9c5'}-{index}"


class Simulation:
    """Times are Unix milliseconds."""

    def __init__(
        self, endpoints: Sequence[Endpoint], faults: Sequence[Fault], seed: str, start: float, end: float
    ) -> None:
        self.endpoints, self.seed, self.start, self.end = endpoints, seed, start, end
        self.rng = random.Random(seed)
        # Two runs with the same seed may go to the same tenant.
        self.trace_ids = random.Random(f"{seed}/{end}")
        self.faults: dict[str, list[Fault]] = collections.defaultdict(list)
        for fault in faults:
            self.faults[fault.service].append(fault)
        self.pods: dict[tuple[str, int, bool], Pod] = {}
        # By effect: when each affected request began, and when the effect could first be seen in a span.
        self.affected: dict[Effect, dict[float, float]] = collections.defaultdict(dict)

    def count_affected(self, effect: Effect, until: float) -> int:
        return sum(seen <= until for seen in self.affected[effect].values())

    def generate(self) -> Iterator[list[Span]]:
        """The spans of each request, without those that have not ended yet."""
        arrivals = [arrival for endpoint in self.endpoints for arrival in self.draw_arrivals(endpoint)]
        for start, operation, customer in sorted(arrivals, key=lambda arrival: arrival[0]):
            number = int(CUSTOMERS * self.rng.random() ** 1.5)
            attributes: Attributes = {
                "customer.id": f"c-{number:04}",
                "customer.tier": "business" if number % 7 == 0 else "standard",
                "client.platform": self.rng.choice(("web", "web", "ios", "android")),
                **customer,
            }
            request = Request(start, attributes, self.rng.randrange(len(REGIONS)))
            self.serve(request, operation, None, start).attributes.update(attributes)
            yield [span for span in request.spans if span.end <= self.end]

    def draw_arrivals(self, endpoint: Endpoint) -> Iterator[tuple[float, Operation, Attributes]]:
        operation, rate = endpoint.operation, endpoint.per_minute
        for time in self.draw_times(self.start, rate):
            yield from self.thin(operation, time)
        for fault in self.faults[operation.service]:
            if fault.peer not in ("", operation.name):
                continue
            if fault.effect is Effect.CUSTOMER:
                yield from ((time, operation, fault.where) for time in self.draw_times(fault.onset, fault.amount))
            elif fault.effect is Effect.TRAFFIC and fault.amount > 1:
                yield from ((time, operation, {}) for time in self.draw_times(fault.onset, rate * (fault.amount - 1)))

    def thin(self, operation: Operation, time: float) -> Iterator[tuple[float, Operation, Attributes]]:
        """The arrival, unless a drop in traffic takes it away."""
        for fault in self.faults[operation.service]:
            applies = fault.effect is Effect.TRAFFIC and fault.peer in ("", operation.name) and time >= fault.onset
            if applies and self.rng.random() >= fault.amount:
                self.affected[fault.effect][time] = time
                return
        yield time, operation, {}

    def draw_times(self, time: float, per_minute: float) -> Iterator[float]:
        while (time := time + self.rng.expovariate(per_minute / MINUTE)) < self.end:
            yield time

    def draw_duration(self, median: float) -> float:
        """Lognormal, with a tail such as garbage collection causes."""
        duration = median * self.rng.lognormvariate(0, 0.4)
        return duration * self.rng.uniform(3, 10) if self.rng.random() < 0.008 else duration

    def pick_pod(self, request: Request, service: str, shard: int | None = None) -> Pod:
        index = request.region + len(REGIONS) * self.rng.randrange(PODS // len(REGIONS)) if shard is None else shard
        is_new = any(
            fault.effect is Effect.RELEASE and index < fault.amount * PODS
            and request.start >= fault.onset + index * MINUTE / 3
            for fault in self.faults[service]
        )
        if (service, index, is_new) not in self.pods:
            rng = random.Random(f"{self.seed}/{service}")
            has_old_conventions, version = rng.random() < 0.4, f"2.{rng.randrange(3)}.{rng.randrange(9)}"
            attributes: Attributes = {
                "service.name": service,
                "service.namespace": "shop",
                "service.version": NEW_VERSION if is_new else version,
                "deployment.environment" if has_old_conventions else "deployment.environment.name": "production",
                "cloud.region": REGIONS[index % len(REGIONS)],
                "k8s.namespace.name": "shop-production",
                "k8s.pod.name": name_pod(service, index, is_new),
                "host.name": f"node-{(rng.randrange(HOSTS // 2) * 2 + index) % HOSTS}",
                "telemetry.sdk.language": "java",
            }
            self.pods[service, index, is_new] = Pod(
                service, attributes, encode_resource(attributes), has_old_conventions)
        return self.pods[service, index, is_new]

    def find_fault(self, effect: Effect, request: Request, pod: Pod, peer: str = "") -> Fault | None:
        """The fault that strikes here, if any."""
        for fault in self.faults[pod.service]:
            if (
                fault.effect is effect and fault.peer == peer and fault.onset <= request.start < fault.until
                and fault.where.items() <= {**pod.attributes, **request.attributes}.items()
                and self.rng.random() < fault.probability
            ):
                self.affected[effect][request.start] = request.start
                return fault
        return None

    def draw_delay(self, effect: Effect, request: Request, pod: Pod, peer: str = "") -> float:
        fault = self.find_fault(effect, request, pod, peer)
        return fault.amount * self.rng.lognormvariate(0, 0.3) if fault else 0.0

    def open_span(
        self, request: Request, pod: Pod, parent: Span | None, name: str, kind: int, start: float, duration: float,
        attributes: Attributes,
    ) -> Span:
        if pod.has_old_conventions:
            attributes = {OLD_CONVENTIONS.get(key, key): value for key, value in attributes.items()}
        trace_id, parent_id = (parent.trace_id, parent.span_id) if parent else (self.trace_ids.randbytes(16), b"")
        span = Span(pod.resource, trace_id, self.rng.randbytes(8), parent_id, name, kind, start, start + duration,
                    attributes)
        if fault := self.find_fault(Effect.SKEW, request, pod):
            span.clock_offset = fault.amount
        request.spans.append(span)
        return span

    def throw(self, span: Span, template: ExceptionTemplate) -> None:
        span.exception = template.render(self.rng)
        span.error = str(span.exception["exception.message"])

    def serve(
        self, request: Request, operation: Operation, parent: Span | None, start: float, shard: int | None = None
    ) -> Span:
        pod = self.pick_pod(request, operation.service, shard)
        attributes = describe_operation(operation.name, shard)
        span = self.open_span(request, pod, parent, operation.name, SERVER, start, 0, attributes)
        self.run(request, pod, operation, span)
        set_status_code(span, pod, 500)
        return span

    def run(self, request: Request, pod: Pod, operation: Operation, span: Span) -> None:
        """Does the work of an operation, and ends its span."""
        own = self.draw_duration(operation.ms) + self.draw_delay(Effect.SLOW, request, pod)
        time = span.start + own * 0.45
        if fault := self.find_fault(Effect.LOCK, request, pod):
            wait = self.rng.expovariate(1 / fault.amount)
            time = self.open_span(request, pod, span, "acquire lock", INTERNAL, time, wait, {"lock.name": "stock"}).end
        if (fault := self.find_fault(Effect.FAIL, request, pod)) and fault.exception:
            self.throw(span, fault.exception)
        elif self.rng.random() < BACKGROUND_ERROR_RATE:
            self.throw(span, self.rng.choice(BACKGROUND_EXCEPTIONS))
        else:
            for step in operation.steps:
                if last := self.take_step(request, pod, span, step, time):
                    time = last.end + self.rng.uniform(0.02, 0.2)
                    if last.error is not None:
                        span.error = "a dependency failed"
                        break
        span.end = time + own * 0.55

    def take_step(self, request: Request, pod: Pod, parent: Span, step: Step, time: float) -> Span | None:
        """The span that decides when and how the step ends."""
        match step:
            case Call(operation, probability, shards):
                if self.rng.random() >= probability or self.find_fault(Effect.SKIP, request, pod, operation.service):
                    return None
                if not shards:
                    return self.call_with_retries(request, pod, parent, operation, time)
                calls = [self.call(request, pod, parent, operation, time, shard) for shard in range(shards)]
                return max(calls, key=lambda call: call.end)
            case Query():
                last = self.query(request, pod, parent, step, time)
                if fault := self.find_fault(Effect.REPEAT, request, pod, step.database):
                    for _ in range(int(fault.amount * self.rng.uniform(0.7, 1.3))):
                        last = self.query(request, pod, parent, step, last.end + 0.1)
                return last
            case CacheLookup(cache, hit_rate, on_miss):
                lookup = self.query(request, pod, parent, Query(cache, "GET product:?", 0.6, "redis"), time)
                is_hit = self.rng.random() < hit_rate and not self.find_fault(Effect.MISS, request, pod, cache)
                lookup.attributes["cache.hit"] = is_hit
                return lookup if is_hit else self.query(request, pod, parent, on_miss, lookup.end + 0.1)
            case ExternalCall(host, path, ms, describe):
                attributes: Attributes = {
                    "http.request.method": "POST", "server.address": host, "url.full": f"https://{host}{path}",
                    **(describe(self.rng) if describe else {}),
                }
                span = self.connect(request, pod, parent, "POST", host, time, attributes)
                span.end += self.draw_duration(ms) if span.error is None else 5
                set_status_code(span, pod, 503)
                return span
            case Publish():
                return self.publish(request, pod, parent, step, time)
            case Work(name, ms):
                return self.open_span(request, pod, parent, name, INTERNAL, time, self.draw_duration(ms), {})

    def connect(
        self, request: Request, pod: Pod, parent: Span, name: str, peer: str, time: float, attributes: Attributes
    ) -> Span:
        """A client span that so far ends when the peer has the request."""
        time += self.draw_delay(Effect.WAIT, request, pod, peer)
        delay = self.draw_delay(Effect.SLOW_CALL, request, pod, peer)
        span = self.open_span(request, pod, parent, name, CLIENT, time, delay, attributes)
        if self.faults[pod.service]:
            for effect, phase in ((Effect.DNS, "dns.lookup"), (Effect.TLS, "tls.connect")):
                if delay := self.draw_delay(effect, request, pod, peer):
                    span.end = self.open_span(request, pod, span, phase, INTERNAL, span.end, delay, {}).end
            if (fault := self.find_fault(Effect.FAIL_CALL, request, pod, peer)) and fault.exception:
                self.throw(span, fault.exception)
        return span

    def call_with_retries(self, request: Request, pod: Pod, parent: Span, operation: Operation, time: float) -> Span:
        timeout = self.find_fault(Effect.TIMEOUT, request, pod, operation.service)
        for attempt in range(ATTEMPTS):
            span = self.call(request, pod, parent, operation, time)
            if not timeout or span.end - span.start <= timeout.amount:
                break
            span.end = span.start + timeout.amount
            self.throw(span, DEADLINE)
            span.attributes["rpc.grpc.status_code"] = 4
            time = span.end + 20 * 2**attempt
        return span

    def call(
        self, request: Request, pod: Pod, parent: Span, operation: Operation, time: float, shard: int | None = None
    ) -> Span:
        attributes = {**describe_operation(operation.name, shard), "server.address": operation.service}
        name = operation.name
        if route := attributes.pop("http.route", None):
            name, attributes["url.full"] = name.split()[0], f"http://{operation.service}:8080{route}"
        span = self.connect(request, pod, parent, name, operation.service, time, attributes)
        span.end += self.draw_duration(0.5)
        if span.error is None:
            server = self.serve(request, operation, span, span.end, shard)
            span.end = server.end + self.draw_duration(0.4)
            span.error = None if server.error is None else ""
        set_status_code(span, pod, 500)
        return span

    def query(self, request: Request, pod: Pod, parent: Span, query: Query, time: float) -> Span:
        verb = query.statement.partition(" ")[0]
        attributes: Attributes = {
            "db.system.name": query.system, "db.query.text": query.statement, "db.operation.name": verb,
            "server.address": query.database,
        }
        name = verb
        if query.system != "redis":
            name, attributes["db.namespace"] = f"{verb} {query.database}", query.database
        span = self.connect(request, pod, parent, name, query.database, time, attributes)
        span.end += self.draw_duration(query.ms)
        return span

    def publish(self, request: Request, pod: Pod, parent: Span, step: Publish, time: float) -> Span:
        attributes: Attributes = {
            "messaging.system": "kafka", "messaging.destination.name": step.topic,
            "messaging.destination.partition.id": str(self.rng.randrange(6)),
            "messaging.kafka.offset": int(time - self.start) // 50,
        }
        producer = self.open_span(request, pod, parent, f"{step.topic} publish", PRODUCER, time,
                                  self.draw_duration(2), {**attributes, "messaging.operation.type": "publish"})
        consumer_pod = self.pick_pod(request, step.consumer.service)
        received = producer.end + self.draw_duration(15)
        if fault := self.find_fault(Effect.LAG, request, consumer_pod):
            # The last message to be received before the end has waited for the whole amount.
            growth = fault.amount / max(self.end - fault.onset - fault.amount, MINUTE)
            received += growth * (request.start - fault.onset)
            self.affected[Effect.LAG][request.start] = received
        attributes |= {"messaging.operation.type": "process", "messaging.consumer.group.name": consumer_pod.service}
        consumer = self.open_span(request, consumer_pod, None if step.linked else producer, f"{step.topic} process",
                                  CONSUMER, received, 0, attributes)
        consumer.link = producer if step.linked else None
        self.run(request, consumer_pod, step.consumer, consumer)
        return producer


def describe_operation(name: str, shard: int | None) -> Attributes:
    method, _, route = name.partition(" ")
    if route:
        return {"http.request.method": method, "http.route": route}
    service, _, method = name.partition("/")
    attributes: Attributes = {"rpc.system": "grpc", "rpc.service": service, "rpc.method": method}
    return attributes if shard is None else {**attributes, "search.shard": shard}


def set_status_code(span: Span, pod: Pod, http_error: int) -> None:
    if "rpc.system" in span.attributes:
        span.attributes["rpc.grpc.status_code"] = 0 if span.error is None else 13
    else:
        key = "http.status_code" if pod.has_old_conventions else "http.response.status_code"
        span.attributes[key] = 200 if span.error is None else http_error
