"""Lists servers with the HTTP client of nacos-mcp-router, and lets it publish their tools.

The router itself is not started: it would download an embedding model.
"""

import asyncio
import json
import os
import sys

# The package logs below the home directory as soon as it is imported.
os.environ.update(HOME=sys.argv[2], ANONYMIZED_TELEMETRY="False")

from mcp import Tool
from nacos_mcp_router.nacos_http_client import NacosHttpClient


async def main() -> None:
    unset = dict.fromkeys(["userName", "password", "namespaceId", "ak", "sk"], "")
    client = NacosHttpClient({"nacosAddr": sys.argv[1], **unset})
    for server in await client.get_mcp_servers():
        tools = [Tool(name="published", inputSchema={"type": "object"})]
        assert await client.update_mcp_tools(server.name, tools, server.version, server.id)
    found = {
        server.name: {
            "url": server.agentConfig.get("mcpServers", {}).get(server.name, {}).get("url"),
            "tools": [tool.name for tool in server.mcp_config_detail.tool_spec.tools],
        }
        for server in await client.get_mcp_servers()
    }
    print(json.dumps(found))


asyncio.run(main())
