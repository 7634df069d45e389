"""Translates what people type into TraceQL."""

from harness import Clew


def translate(server: Clew, text: str) -> str:
    return server.get_json("/api/search/translate", q=text)["query"]
