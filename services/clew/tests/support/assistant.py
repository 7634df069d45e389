"""The official MCP client."""

import asyncio
import json
import re

import httpx2
from mcp import Client
from mcp.client.streamable_http import streamable_http_client


class Assistant:
    def __init__(self, server, headers, mode="auto", prefix="/tempo"):
        self.url, self.headers, self.mode = f"{server.url}{prefix}/api/mcp", headers, mode

    def run(self, action):
        async def session():
            async with (httpx2.AsyncClient(headers=self.headers, timeout=60, trust_env=False) as transport,
                        Client(streamable_http_client(self.url, http_client=transport), mode=self.mode) as client):
                return await action(client)
        return asyncio.run(session())

    def text(self, tool, arguments, is_error):
        result = self.run(lambda client: client.call_tool(tool, arguments))
        (content,) = result.content
        assert result.is_error == is_error, content.text
        # ASCII has at least three characters per token here; other text may have a token per byte.
        plain = sum(letter.isascii() for letter in content.text)
        assert plain / 3 + len(content.text.encode()) - plain <= 8_000
        return content.text

    def call(self, tool, **arguments):
        return json.loads(self.text(tool, arguments, is_error=False))

    def error(self, tool, **arguments):
        return self.text(tool, arguments, is_error=True)

    def pages(self, tool, name, **arguments):
        """Follows the notes to the end of a list."""
        offset = 0
        while offset is not None:
            result = self.call(tool, **arguments, offset=offset)
            yield from result[name]
            offset = next_offset(note for note in result.get("notes", []) if note.startswith(name + ":"))


def next_offset(notes):
    found = re.search(r"repeat the call with offset=(\d+)", " ".join(notes))
    return found and int(found[1])
