"""What can go wrong in the simulated shop."""

from __future__ import annotations

import dataclasses
import enum
import math
import random

from otlp import Attributes


class Effect(enum.Enum):
    """What a fault does, and what its `amount` means."""

    SLOW = "the service takes `amount` ms longer"
    LOCK = "the service waits about `amount` ms for a lock, in a span of its own"
    FAIL = "the service throws `exception`"
    SLOW_CALL = "calls to `peer` take `amount` ms longer"
    FAIL_CALL = "calls to `peer` fail with `exception`"
    DNS = "calls to `peer` begin with a lookup of `amount` ms, in a span of its own"
    TLS = "calls to `peer` begin with a handshake of `amount` ms, in a span of its own"
    TIMEOUT = "calls to `peer` are given up after `amount` ms, and tried up to three times"
    WAIT = "the service waits `amount` ms before each call to `peer`"
    REPEAT = "each query of `peer` is made about `amount` times"
    MISS = "lookups in the cache `peer` miss"
    LAG = "the lag of the consumer grows steadily, to `amount` ms at the end"
    SKIP = "the service no longer calls `peer`"
    TRAFFIC = "the endpoint `peer`, or every endpoint, gets `amount` times as many requests"
    CUSTOMER = "the customer in `where` sends `amount` more requests a minute to the endpoint `peer`"
    SKEW = "the clock of one host of the service is `amount` ms ahead"
    RELEASE = "the share `amount` of the pods is replaced with `NEW_VERSION`, one after the other"


NEW_VERSION = "2.3.0"


@dataclasses.dataclass(frozen=True)
class ExceptionTemplate:
    """`message` may have the placeholders `{id}`, `{number}` and `{address}`."""

    type: str
    message: str
    frames: tuple[str, ...]

    def render(self, rng: random.Random) -> Attributes:
        digits = f"{rng.getrandbits(128):032x}"
        message = self.message.format(
            id="-".join([digits[:8], digits[8:12], digits[12:16], digits[16:20], digits[20:]]),
            number=rng.randrange(10_000, 999_999),
            address=f"10.4.{rng.randrange(16)}.{rng.randrange(2, 250)}:{rng.randrange(32768, 60999)}",
        )
        trace = "\n\tat ".join([f"{self.type}: {message}", *self.frames, *FRAMEWORK_FRAMES])
        return {"exception.type": self.type, "exception.message": message, "exception.stacktrace": trace}


@dataclasses.dataclass
class Fault:
    """Applies from `onset` (Unix milliseconds) on, where the pod and the request have the attributes in `where`."""

    effect: Effect
    service: str
    peer: str = ""
    amount: float = 0.0
    probability: float = 1.0
    where: Attributes = dataclasses.field(default_factory=dict)
    exception: ExceptionTemplate | None = None
    onset: float = 0.0
    # Ends a fault of single requests. Releases and changes of traffic last.
    until: float = math.inf


FRAMEWORK_FRAMES = (
    "java.base/jdk.internal.reflect.DirectMethodHandleAccessor.invoke(DirectMethodHandleAccessor.java:103)",
    "org.springframework.aop.framework.CglibAopProxy$DynamicAdvisedInterceptor.intercept(CglibAopProxy.java:720)",
    "org.springframework.web.servlet.mvc.method.annotation.RequestMappingHandlerAdapter.invokeHandlerMethod"
    "(RequestMappingHandlerAdapter.java:926) ~[spring-webmvc-6.1.12.jar:6.1.12]",
    "org.springframework.web.servlet.DispatcherServlet.doDispatch(DispatcherServlet.java:1089)",
    "org.apache.catalina.core.ApplicationFilterChain.internalDoFilter(ApplicationFilterChain.java:195)",
    "java.base/java.util.concurrent.ThreadPoolExecutor.runWorker(ThreadPoolExecutor.java:1144)",
    "java.base/java.lang.Thread.run(Thread.java:1583)",
)
BACKGROUND_EXCEPTIONS = (
    ExceptionTemplate("java.net.SocketException", "Connection reset by peer {address}", (
        "java.base/sun.nio.ch.NioSocketImpl.implRead(NioSocketImpl.java:318)",
        "com.shop.common.io.RequestReader.readBody(RequestReader.java:57)",
    )),
    ExceptionTemplate("java.util.concurrent.CancellationException", "Request {id} was cancelled", (
        "com.shop.common.RequestContext.checkActive(RequestContext.java:112)",
    )),
)
NULL_POINTER = ExceptionTemplate(
    "java.lang.NullPointerException",
    'Cannot invoke "com.shop.common.Address.getPostalCode()" because "address" is null (customer {number})',
    (
        "com.shop.common.tax.TaxRegionResolver.resolve(TaxRegionResolver.java:64)",
        "com.shop.common.tax.TaxCalculator.lambda$applyRegionalRates$3(TaxCalculator.java:141)",
        "java.base/java.util.stream.ReferencePipeline$3$1.accept(ReferencePipeline.java:197)",
    ),
)
ILLEGAL_STATE = ExceptionTemplate("java.lang.IllegalStateException", "Record {id} has the unknown state {number}", (
    "com.shop.common.state.StateMachine.transition(StateMachine.java:88)",
))
UNAVAILABLE = ExceptionTemplate("com.shop.http.UpstreamException", "503 Service Unavailable for request {id}", (
    "com.shop.http.ApiClient.execute(ApiClient.java:203)",
))
REFUSED = ExceptionTemplate("java.net.ConnectException", "Connection refused: {address}", (
    "java.base/sun.nio.ch.Net.pollConnect(Native Method)",
))
DEADLINE = ExceptionTemplate("io.grpc.StatusRuntimeException", "DEADLINE_EXCEEDED: call {id} timed out", (
    "io.grpc.stub.ClientCalls.blockingUnaryCall(ClientCalls.java:167)",
))
