"""The MCP operations of the judge: a server behind nacos-mcp-wrapper-python, and its client."""

import asyncio

from mcp import ClientSession
from mcp.client.streamable_http import streamable_http_client
from nacos_mcp_wrapper.server.nacos_mcp import NacosMCP
from nacos_mcp_wrapper.server.nacos_settings import NacosSettings
from pydantic_core import to_jsonable_python

LOOPBACK = "127.0.0.1"


class McpJudge:
    def __init__(self):
        self.mcp_server = None

    async def op_serve_mcp(self, request):
        settings = NacosSettings(
            SERVER_ADDR=request["server"],
            USERNAME=request["username"],
            PASSWORD=request["password"],
            SERVICE_IP=LOOPBACK,
        )
        server = NacosMCP(request["name"], "1.0.0", settings, host=LOOPBACK, port=request["port"])

        @server.tool()
        def add(a: int, b: int) -> int:
            """Adds two numbers."""
            return a + b

        self.mcp_server = asyncio.create_task(server.run_streamable_http_async())

    async def op_call_tool(self, request):
        async with (
            streamable_http_client(request["url"]) as (read, write, _),
            ClientSession(read, write) as session,
        ):
            await session.initialize()
            result = await session.call_tool(request["tool"], request["arguments"])
            return to_jsonable_python(result, by_alias=True)
