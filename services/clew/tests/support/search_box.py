"""Translates what people type into TraceQL."""

from harness import Clew, assert_ok


def translate(server: Clew, text: str) -> str:
    answer = server.get("/api/search/translate", q=text)
    assert_ok(answer, text)
    return answer.json()["query"]
